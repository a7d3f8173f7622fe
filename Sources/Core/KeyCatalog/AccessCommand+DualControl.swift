import ClusterModel

// What approvers see of accounts, the policy and actions outside the catalog.

extension Catalog {
    func currentRoles(_ name: String) -> String {
        access.accounts[name].map { "current roles: \($0.roles.text)" } ?? "no such account"
    }

    func policyChange(_ rules: [ApprovalAction], required: Int?) -> DualControl {
        let dropped = access.rules.approvals.filter { !rules.contains($0) }
        return .approval(
            .accounts, "Change the policy: \(rules.policyText(required: required))",
            context: (dropped.isEmpty ? "" : "removes the rules \(dropped.text); ")
                + "approvals per request now: \(access.rules.requiredApprovals ?? 1)")
    }
}

/// An action under dual control that is not a catalog command. A node commits a `noteRequest` before it acts.
package enum ExternalAction: String, Sendable {
    case admitNode = "node.admit"
    case removeNode = "node.dismiss"
    case loadModule = "module.load"

    /// Removing a node needs approval whenever adding one does, also if the policy lists only `endpointAddition`.
    package func rule(_ rules: AccessRules) -> ApprovalAction {
        self == .removeNode && rules.approvals.contains(.endpointRemoval)
            ? .endpointRemoval : .endpointAddition
    }

    var title: String {
        switch self {
        case .admitNode: "Give access to all keys to"
        case .removeNode: "Remove"
        case .loadModule: "Load and run on a node the library"
        }
    }
}
