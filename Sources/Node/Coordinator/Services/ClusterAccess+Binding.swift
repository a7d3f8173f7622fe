import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Binds accounts to the keys of their certificates.

extension ClusterAccess {
    func bindAccount(_ name: String, _ request: BindAccount, requestID: RequestID)
        async throws(ManagementError) -> AccountInfo
    {
        try await change(.bindAccount(name: name, keys: Set(request.keys).sorted()), requestID)
        return try await account(name)
    }

    /// Throws if the account is bound to other keys.
    func admit(key: String, for name: String) throws(ManagementError) {
        guard loop.access.accepts(.certificate(key: key), for: name) else {
            throw ManagementError(
                .unauthorized,
                detail: "The account '\(name)' is not bound to this certificate's key, \(key).",
                whatToDo:
                    "If the key is yours, ask an administrator to run 'hsmcluster accounts bind \(name)'."
            )
        }
        noteUse(of: .certificate(key: key), by: name)
    }

    /// Records a credential in the background, because reads must work without a quorum. A change records its own
    /// credential when it is applied.
    func noteUse(of credential: CallerCredential, by name: String) {
        guard loop.access.beginRecording(credential, for: name) else { return }
        Task {
            try? await change(.noteCredential(name: name, credential), .fresh())
            // Limits the attempts while they fail.
            try? await Task.sleep(for: .seconds(1))
            loop.access.endRecording(for: name)
        }
    }

    /// What `doctor` reports about approvers.
    func approverWarnings(_ registry: AccessRegistry) -> [String] {
        guard !registry.rules.approvals.isEmpty else { return [] }
        let unbound = registry.accounts.values.filter { $0.hasApproverRole && $0.isUnbound }.map(\.name)
        let now = Clock.wallClockSeconds
        let recoveries = registry.approvals.values.filter {
            $0.notBefore != nil && [.waiting, .approved].contains($0.state(at: now))
        }
        return unbound.sorted().map {
            "any certificate with the name \($0) can approve: run 'hsmcluster accounts bind \($0)', or use the account once"
        }
            + recoveries.map {
                "request \($0.id) of \($0.requestedBy) will change accounts with fewer approvals than the policy "
                    + "requires: reject it if it is unexpected"
            }
    }
}
