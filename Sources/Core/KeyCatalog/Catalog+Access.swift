import ClusterModel

// The rules of accounts, tokens, policy and approvals.

extension Catalog {
    mutating func apply(
        _ order: AccessOrder, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        let rules = access.rules
        do throws(AccessRefusal) {
            switch order.command {
            case .close: access.rules.isClosed = true
            case .noteRequest: break
            case .openEnrolment(let hash, let node, let end):
                guard !access.hasAdministrator else { throw .enrolmentRefused }
                access.rules.isClosed = true
                access.rules.enrolment = .init(hash: hash, node: node, expiresAt: end)
            case .enrol(let hash, let name, let token, let requestID):
                try enrol(hash, name, token, requestID, order, &changes)
            case .createAccount(let name, let roles, let keys):
                let roles = Set(roles).sorted()
                let binding = keys.map { CertificateBinding(keys: $0, isExplicit: true) }
                if let existing = access.accounts[name] {
                    guard existing.roles == roles else { throw .accountExists(name) }
                    guard binding == nil || existing.binding == binding else {
                        throw .invalid("the account exists with other keys; use 'hsmcluster accounts bind'")
                    }
                    return .done
                }
                guard access.accounts.count < CatalogLimits.accounts, AccountName.isFit(name) else {
                    throw .accountUnknown(name)
                }
                store(
                    Account(name: name, roles: roles, createdAt: order.at, tokens: [], binding: binding),
                    &changes)
            case .bindAccount(let name, let keys):
                var account = try account(name)
                account.binding = CertificateBinding(keys: keys, isExplicit: true)
                store(account, &changes)
            case .noteCredential(let name, let credential): bind(name, to: credential, at: order.at, &changes)
            case .changeAccount(let name, let roles):
                var account = try account(name)
                account.roles = Set(roles).sorted()
                try demandAdministrator(besides: account)
                store(account, &changes)
            case .removeAccount(let name):
                var account = try account(name)
                account.roles = []
                try demandAdministrator(besides: account)
                access.remove(name)
                changes.append(Table.accounts.deletion(of: name))
            case .addToken(let name, let token): try add(token, to: name, order, &changes)
            case .revokeToken(let name, let id):
                var account = try account(name)
                guard account.tokens.contains(where: { $0.id == id }) else { throw .tokenUnknown(id) }
                account.tokens.removeAll { $0.id == id }
                store(account, &changes)
            case .suspendAccount(let name):
                var account = try account(name)
                let actor = order.origin?.actor ?? "cluster"
                guard name != actor else { throw .invalid("you cannot suspend your own account") }
                account.suspendedBy = account.suspendedBy ?? actor
                try demandAdministrator(besides: account)
                store(account, &changes)
                voidApprovals(of: name, by: actor, at: order.at, &changes)
            case .resumeAccount(let name):
                var account = try account(name)
                account.suspendedBy = nil
                store(account, &changes)
            case .exchangeToken(let hash, let token):
                guard access.owners[token.hash] == nil else { return .done }
                guard let (account, former) = access.owner(ofToken: hash), order.at < former.expiresAt,
                    former.id == token.id
                else { throw .tokenSpent }
                try add(token, to: account.name, order, &changes)
            case .revokeCertificate(let certificate):
                let known = rules.revocations ?? []
                guard !known.contains(where: { $0.certificate == certificate }) else { return .done }
                guard known.count < CatalogLimits.revocations else {
                    throw .invalid(
                        "\(known.count) certificates are revoked, which is the limit; rotate the CA instead")
                }
                access.rules.revocations =
                    known + [
                        .init(
                            certificate: certificate, revokedBy: order.origin?.actor ?? "cluster",
                            revokedAt: order.at)
                    ]
            case .ceremony(let id, let step): try apply(step, to: id, order)
            case .noteEvents(let node, let batch, let events): note(events, of: node, batch: batch, &changes)
            case .noteExport(let number, let hash):
                guard audit.line(number)?.hash == hash else {
                    throw .invalid("the audit log has no record \(number) with this hash")
                }
                access.rules.exportedUpTo = max(number, rules.exportedUpTo ?? 0)
            case .setPolicy(let actions): try setPolicy(actions, required: nil, order, &changes)
            case .setApprovalPolicy(let actions, let required):
                try setPolicy(actions, required: required, order, &changes)
            case .approve(let id): try decide(id, order, approves: true, &changes)
            case .refuse(let id): try decide(id, order, approves: false, &changes)
            case .noteAttempts(let attempts): note(attempts, order.at, &changes)
            case .noteSignature(let number, let hash, let signature):
                // The chain may have been pruned meanwhile; a signature of another chain is none.
                guard audit.line(number)?.hash == hash else { return .done }
                record(
                    "cluster", order.at, "audit.sign", "\(number) \(Hex.encode(hash))", Hex.encode(signature),
                    &changes)
            }
        } catch {
            throw .access(error)
        }
        if access.rules != rules { changes.append(Table.access.change(in: self)) }
        return .done
    }

    // MARK: Accounts

    private func account(_ name: String) throws(AccessRefusal) -> Account {
        guard let account = access.accounts[name] else { throw .accountUnknown(name) }
        return account
    }

    mutating func store(_ account: Account, _ changes: inout [RowChange]) {
        access.store(account)
        changes.append(Table.accounts.row(account))
        // From the first administrator on, certificates have the rights of their accounts.
        if account.roles.contains(.administrator) { access.rules.isClosed = true }
    }

    /// Throws when the last administrator would go. (Certificates that a configuration names are not known here.)
    private func demandAdministrator(besides changed: Account) throws(AccessRefusal) {
        guard access.accounts[changed.name]?.acts(as: .administrator) == true,
            !changed.acts(as: .administrator)
        else { return }
        let others = access.accounts.values.filter { $0.name != changed.name }
        guard others.contains(where: { $0.acts(as: .administrator) }) else {
            throw .lastAdministrator(changed.name)
        }
    }

    private mutating func add(
        _ token: AccountToken, to name: String, _ order: AccessOrder, _ changes: inout [RowChange]
    ) throws(AccessRefusal) {
        var account = try account(name)
        account.tokens.removeAll { $0.id == token.id }
        var expired = account.tokens.filter { $0.expiresAt <= order.at }.sorted {
            $0.expiresAt < $1.expiresAt
        }
        // The clock may be ahead, so a token is discarded only to make room.
        if order.keepsExpiredTokens == true {
            expired = account.tokens.count < CatalogLimits.accountTokens ? [] : Array(expired.prefix(1))
        }
        account.tokens.removeAll(where: expired.contains)
        guard account.tokens.count < CatalogLimits.accountTokens, access.owners[token.hash] ?? name == name
        else {
            throw .tokenUnknown(token.id)
        }
        account.tokens.append(token)
        store(account, &changes)
    }

    private mutating func enrol(
        _ hash: [UInt8], _ name: String, _ token: AccountToken, _ requestID: RequestID, _ order: AccessOrder,
        _ changes: inout [RowChange]
    ) throws(AccessRefusal) {
        guard let enrolment = access.rules.enrolment, enrolment.hash == hash, order.at < enrolment.expiresAt,
            enrolment.usedBy ?? requestID == requestID, AccountName.isFit(name),
            enrolment.usedBy != nil || !access.hasAdministrator
        else { throw .enrolmentRefused }
        access.rules.enrolment?.usedBy = requestID
        if access.accounts[name]?.roles.contains(.administrator) != true {
            var account =
                access.accounts[name] ?? Account(name: name, roles: [], createdAt: order.at, tokens: [])
            account.roles = Set(account.roles + [.administrator]).sorted()
            store(account, &changes)
        }
        try add(token, to: name, order, &changes)
    }
}
