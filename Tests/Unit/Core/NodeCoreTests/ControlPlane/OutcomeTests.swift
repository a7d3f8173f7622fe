import ClusterModel
import KeyCatalog
import LogModel
import Testing

@testable import NodeCore

private let engines: [ControlPlane.Engine] = [.builtin, .etcd]

@Suite struct OutcomeTests {
    @Test(arguments: engines, [false, true])
    func onlyAChangeThatNoLeaderReceivedFailsDefinitely(engine: ControlPlane.Engine, isForwarded: Bool) {
        let test = EngineCluster(engine)
        let (leader, node) = (test.leader, isForwarded ? test.follower : test.leader)
        let interrupted = test.beginGeneration(through: node)
        for _ in 0..<5_000 where test.cluster.nodes[leader]?.node.catalog.keys.isEmpty == true {
            test.cluster.run(milliseconds: 1)
        }
        test.isolate(node)
        let first = test.cluster.reply(interrupted, of: node)
        guard case .refused(.outcomeUnknown)? = first else {
            Issue.record("the interrupted change ended with \(String(describing: first))")
            return
        }
        let second = test.cluster.reply(test.beginGeneration(through: node), of: node)
        switch second {
        case .refused(.noQuorum)?, .refused(.noLeader)?, .refused(.controlPlaneUnavailable)?: break
        default: Issue.record("the unsent change ended with \(String(describing: second))")
        }
        test.heal()
        test.cluster.run(milliseconds: 10_000)
        test.verify()
        for node in test.running { #expect(node.catalog.masterKeysInOrder.map(\.state) == [.usable]) }
    }
}
