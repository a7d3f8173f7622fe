// Any change can return nodes that have not confirmed a withdrawal of access. They are reported here for all commands.
// The exit status remains 0, because the change itself has succeeded.

import ClusterModel
import Synchronization

enum UnconfirmedNodes {
    private static let reported = Mutex<Set<NodeID>>([])

    /// Warns once about each node.
    static func report(_ nodes: [NodeID]) {
        for node in nodes where reported.withLock({ $0.insert(node).inserted }) {
            Terminal.note(
                "warning: node \(node) has not confirmed a withdrawal of access and may still permit it. "
                    + "Repair the node, or stop it with its token hosts.")
        }
    }

    static func contains(_ node: NodeID) -> Bool { reported.withLock { $0.contains(node) } }

    /// Adds the member `unconfirmedNodes` to pretty-printed JSON, if that is an object and there are such nodes.
    static func added(to json: String) -> String {
        let nodes = reported.withLock { $0.sorted() }
        guard !nodes.isEmpty, json.hasPrefix("{") else { return json }
        let rest = json.dropFirst()
        let separator = rest.first { !$0.isWhitespace } == "}" ? "" : ","
        let list = nodes.map(\.description).joined(separator: ", ")
        return "{\n  \"unconfirmedNodes\" : [\(list)]\(separator)\(rest)"
    }
}
