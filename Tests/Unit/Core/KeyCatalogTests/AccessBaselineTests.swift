import ClusterModel
import KeyCatalog
import Testing

@Suite struct AccessBaselineTests {
    private func check(_ steps: [(CatalogCommand, withdraws: Bool)], on ledger: inout Ledger) {
        for (command, withdraws) in steps {
            let baseline = AccessBaseline(ledger.catalog)
            if case .refused(let refusal) = ledger.apply(command) { Issue.record("\(command): \(refusal)") }
            #expect(baseline.isReduced(in: ledger.catalog, changes: []) == withdraws, "\(command)")
        }
    }

    @Test func onlyRestrictionsOfUsersAndPartitionsAreWithdrawals() {
        var ledger = prepared()
        let user = ApplicationUser(name: "cms", role: .user, passwordHash: "first")
        let steps: [(PartitionCommand, Bool)] = [
            // The first partition makes a login necessary.
            (.create(name: "web", tokenLabel: "web", PartitionSettings()), true),
            (.create(name: "mail", tokenLabel: "mail", PartitionSettings()), false),
            (.addUser(user, partition: "web"), false),
            (.change(name: "web", PartitionSettings(quota: 5, allowsExport: true)), false),
            (.change(name: "web", PartitionSettings(allowsExport: false)), true),
            (.setPassword(user: "cms", hash: "second", overlapSeconds: 0, at: 0), true),
            (.changeUser("cms", role: .observer, partition: nil, certificate: nil), true),
            (.changeUser("cms", role: nil, partition: "mail", certificate: nil), true),
            (.disableUser("cms", configured: nil), true),
            (.enableUser("cms"), false),
            (.removeUser("cms", isConfigured: false), true),
            (.removeUser("configured", isConfigured: true), true),
        ]
        check(
            steps.enumerated().map { (.partitions($1.0, identifier(UInt64($0) + 50)), $1.1) }, on: &ledger)
    }

    @Test func onlyRestrictionsOfAccountsAreWithdrawals() {
        var ledger = prepared()
        let token = AccountToken(id: "t", hash: [1], comment: "", createdAt: 0, expiresAt: 100)
        let steps: [(AccessCommand, Bool)] = [
            (.createAccount(name: "otto", roles: [.auditor]), false),
            (.changeAccount(name: "otto", roles: [.auditor, .frontEnd]), false),
            (.changeAccount(name: "otto", roles: [.frontEnd]), true),
            (.addToken(name: "otto", token), false),
            (.revokeToken(name: "otto", id: "t"), true),
            (.suspendAccount(name: "otto"), true),
            (.resumeAccount(name: "otto"), false),
            (.removeAccount(name: "otto"), true),
            (.revokeCertificate(CertificateID(holder: .client("otto"), serial: [1])), true),
        ]
        check(steps.map { (.access(AccessOrder($0.0, origin: nil, at: 0)), $0.1) }, on: &ledger)
    }

    @Test func onlyRestrictionsOfKeysAreWithdrawals() throws {
        var ledger = prepared()
        let owner = TokenOwner(cluster: "test", clusterID: 7, incarnation: 1)
        ledger.apply(.recovery(.establish(owner, isNew: true), at: 0))
        let (key, identity) = (identifier(1), try generate(1, in: &ledger))
        func enter(_ transition: KeyTransition) -> CatalogCommand {
            .recovery(.transition(key, transition, reason: "", isForced: false), at: 2)
        }
        let replicas = ["hsm-a", "hsm-b"].map {
            CatalogCommand.recordReplica(
                key, identity: identity, endpoint: EndpointName($0), proof: proof, isExtractable: true, at: 1)
        }
        check(
            replicas.map { ($0, false) } + [
                (.activateKey(key, identity: identity, keyCheckValue: proof.keyCheckValue), false),
                (.commentKey(key, "renamed"), false),
                (.dropReplica(key, endpoint: EndpointName("hsm-b"), problem: "missing"), false),
                (enter(.suspend), true), (enter(.activate), false), (enter(.deactivate), true),
                (enter(.compromise), true),
            ], on: &ledger)
    }
}
