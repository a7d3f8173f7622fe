import ClusterModel

// The dual control rules of accounts, the policy and actions outside the catalog.

extension Catalog {
    func dualControl(of command: AccessCommand) -> DualControl {
        switch command {
        case .close, .openEnrolment, .noteAttempts, .noteSignature, .noteEvents, .noteCredential,
            .ceremony(_, .finish):
            .automatic
        case .enrol: .exempt("no administrator exists yet")
        case .approve, .refuse: .exempt("is the approval itself")
        case .revokeToken, .revokeCertificate, .suspendAccount, .ceremony(_, .cancel):
            .exempt("only removes access")
        case .exchangeToken: .exempt("grants no more than the token that it replaces")
        case .noteExport: .exempt("changes no key and no access")
        case .ceremony(_, .enter): .exempt("the ceremony was approved when it started")
        case .ceremony(_, .start(let plan)): .approval(.import, "Start a key ceremony for \(plan.summary)")
        case .noteRequest(let action, let subject):
            ExternalAction(rawValue: action).map {
                .approval($0.rule(access.rules), "\($0.title) \(subject)")
            }
                ?? .exempt("affects only availability")
        case .createAccount(let name, let roles, let keys):
            .approval(
                .accounts,
                "Create account \(name) with the roles \(roles.text)" + CertificateBinding.suffix(keys))
        case .bindAccount(let name, let keys):
            keys.isEmpty
                ? .exempt("only removes access")
                : .approval(
                    .accounts, "Bind account \(name) to the \(CertificateBinding.text(keys))",
                    context: currentRoles(name))
        case .changeAccount(let name, let roles):
            .approval(
                .accounts, "Change the roles of account \(name) to \(roles.text)", context: currentRoles(name)
            )
        case .removeAccount(let name):
            .approval(.accounts, "Remove account \(name) and its tokens", context: currentRoles(name))
        case .resumeAccount(let name):
            .approval(.accounts, "Resume the suspended account \(name)", context: currentRoles(name))
        case .addToken(let name, let token):
            .approval(
                .accounts, "Give the requester a token that acts as account \(name): \(token.summary)",
                context: currentRoles(name))
        case .setPolicy(let rules): policyChange(rules, required: nil)
        case .setApprovalPolicy(let rules, let required): policyChange(rules, required: required)
        }
    }

    private func currentRoles(_ name: String) -> String {
        access.accounts[name].map { "current roles: \($0.roles.text)" } ?? "no such account"
    }

    private func policyChange(_ rules: [ApprovalAction], required: Int?) -> DualControl {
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

    fileprivate var title: String {
        switch self {
        case .admitNode: "Give access to all keys to"
        case .removeNode: "Remove"
        case .loadModule: "Load and run on a node the library"
        }
    }
}
