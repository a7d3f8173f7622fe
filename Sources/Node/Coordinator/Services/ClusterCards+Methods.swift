import ClusterModel
import Diversification
import KeyCatalog
import ManagementModel
import NodeCore

// Whether a method gives a key at all. Tried before anything is recorded that relies on it; and where a store of an
// earlier version holds what cannot be, its cards are freed.

extension ClusterCards {
    /// Throws unless the method gives keys of the type from the master key in use, or, before there is one, from any.
    func checkMethod(
        _ type: CredentialType, _ method: DiversificationMethod, _ master: MasterKey?, _ requestID: RequestID
    ) throws(ManagementError) {
        let algorithms = master.map { [$0.algorithm] } ?? KeyAlgorithm.allCases
        var reason = ""
        for algorithm in algorithms {
            guard let problem = type.problem(with: method, from: algorithm) else { return }
            reason = "\(problem)"
        }
        let source = master.map { "\($0.label) (\($0.algorithm.displayName))" } ?? "any master key"
        throw ManagementError(
            .credentialState,
            detail:
                "\(method.rawValue) cannot derive \(type.keyKind.rawValue) keys from \(source): \(reason).",
            whatToDo: "Choose another method; sp800-108-cmac works for all cards.", requestID: requestID)
    }

    /// Whether the method gives a key of the type's kind from this master key and serial number.
    func checkDerivation(
        _ type: CredentialType, _ serial: String, _ master: MasterKey, _ method: DiversificationMethod,
        isRecorded: Bool = false, _ requestID: RequestID
    ) throws(ManagementError) {
        guard let serial = type.serial(serial) else {
            throw ManagementError(CatalogRefusal.credential(.serialRefused(serial)), requestID: requestID)
        }
        guard let problem = type.problem(with: method, from: master.algorithm, serial) else { return }
        let key = isRecorded ? " --master-key '\(master.label)'" : ""
        throw ManagementError(
            .credentialState,
            detail:
                "\(method.rawValue) cannot derive the \(type.keyKind.rawValue) key for \(serial) from \(master.label): "
                + "\(problem).",
            whatToDo:
                "Choose another method, for example with 'hsmcluster "
                + "credentials types set-method \(type.name) --method sp800-108-cmac\(key)'.",
            requestID: requestID)
    }

    /// Records a method. One that gives no key at all was never used, and makes room for another one.
    package func setDiversification(
        type name: String, _ request: SetDiversification, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        var key: MasterKey?
        if let label = request.masterKey { key = try await usableKey(labelled: label) }
        let active = await onLoop { $0.snapshot.catalog.activeMasterKey }
        let meant = key ?? active
        let (type, recorded) = await onLoop { loop in
            let credentials = loop.snapshot.catalog.credentials
            let type = credentials.type(named: name)
            let binding = meant.flatMap { key in
                type.flatMap { credentials.binding(type: $0.number, masterKey: key.operation) }
            }
            return (type, binding?.method)
        }
        if let type {
            let isFree = recorded.map { old in
                meant.map { type.problem(with: old, from: $0.algorithm) != nil } ?? false
            }
            // What is recorded for the key in use stays; the method is for keys to come, of whatever algorithm.
            try checkMethod(type, request.method, isFree == false && key == nil ? nil : meant, requestID)
            if let meant, let recorded, isFree == true {
                try await change(
                    .replaceMethod(
                        type: name, masterKey: meant.operation, from: recorded, to: request.method),
                    Identifier128.fresh())
            }
        }
        try await change(
            .setMethod(type: name, method: request.method, masterKey: key?.operation), requestID)
        return try await typeInfo(name)
    }

    /// Throws when the card cannot get a key of the master key in use. An update whose key never came to be is given
    /// up.
    func prepareUpdate(
        _ name: CredentialName, ticket: TicketValue?, _ requestID: RequestID
    ) async throws(ManagementError) {
        guard let plan = await onLoop({ $0.snapshot.catalog.updatePlan(name) }) else { return }
        _ = try await release(name, plan, ticket: ticket)
        guard let active = plan.active, !plan.isUpToDate else { return }
        try checkDerivation(
            plan.type, plan.serial, active, plan.method, isRecorded: plan.isRecorded, requestID)
    }

    /// Gives an update up whose new key cannot be derived: the card has never got it, whatever was logged.
    func release(
        _ name: CredentialName, _ plan: CredentialUpdatePlan, ticket: TicketValue?
    ) async throws(ManagementError) -> CredentialInfo? {
        guard let next = plan.next,
            next.type.problem(with: next.method, from: next.key.algorithm, plan.serial) != nil
        else { return nil }
        return try await changed(
            .releaseUpdate(name, next.method), ticket: ticket?.hash, Identifier128.fresh())
    }
}

extension CredentialType {
    /// Why the method gives no key for this serial number; nil when it does.
    func problem(
        with method: DiversificationMethod, from algorithm: KeyAlgorithm, _ serial: String
    ) -> DiversificationError? {
        do throws(DiversificationError) {
            _ = try DiversificationPlan(
                derivation(of: serial, method: method, from: algorithm), master: algorithm)
            return nil
        } catch {
            return error
        }
    }

    /// Why the method gives no key for any serial number; nil when it does for some.
    func problem(with method: DiversificationMethod, from algorithm: KeyAlgorithm) -> DiversificationError? {
        var problems: [DiversificationError] = []
        let step = serialForm == .hex ? 2 : 1
        for length in stride(from: step, through: CredentialLimits.serialBytes, by: step) {
            let serial = String(repeating: "0", count: length)
            guard let problem = problem(with: method, from: algorithm, serial) else { return nil }
            problems.append(problem)
        }
        // Not one about a length that this method would not take either way.
        return problems.first { if case .inputLength = $0 { false } else { true } } ?? problems.first
    }
}
