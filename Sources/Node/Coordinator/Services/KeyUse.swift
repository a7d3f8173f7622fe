import ClusterModel
import Diversification
import Failover
import ManagementModel
import OperationWire

// Signing, checking, deriving and random bytes for callers of the API, with the token hosts of any node.

/// Computing with the cluster's keys.
struct KeyUse: ServicePart {
    let handle: NodeHandle

    /// CKR_SIGNATURE_INVALID and CKR_SIGNATURE_LEN_RANGE: the endpoint has looked, and the signature is wrong.
    private static let wrongSignature: Set<UInt64> = [CKR.SIGNATURE_INVALID, CKR.SIGNATURE_LEN_RANGE]

    func register(in service: inout ClusterService) {
        service.handle(API.sign) { try await sign($0.body, within: $0.timeLimit) }
        service.handle(API.verify) { try await verify($0.body, within: $0.timeLimit) }
        service.handle(API.makeRandomBytes) { try await random($0.body, within: $0.timeLimit) }
        service.handle(API.diversify) { try await diversify($0.body, within: $0.timeLimit) }
        service.handle(API.diversifyBatch) {
            await diversify($0.body, within: $0.timeLimit).map(DiversifiedItem.init)
        }
    }

    package func sign(
        _ request: SignData, within patience: Duration
    ) async throws(ManagementError) -> MadeSignature {
        let view = try await keyView(listing: request.key, that: .sign)
        let key = try key(request, that: .sign, in: view)
        let call: NodeCall = view.call(with: key, mechanism: request.mechanism.number, within: patience)
        let outcome = await handle.calls.perform(call, with: .listed(key, usedBy: request.caller)) {
            .data(.sign, key: $0, request.wireMechanism, input: request.data, signature: [])
        }
        try reportDenial(in: outcome, of: "sign", with: key)
        let signature = try bytes(of: outcome, "sign with \(request.key)")
        return MadeSignature(key: request.key, mechanism: request.mechanism.name, signature: signature)
    }

    /// Checks a signature.
    package func verify(
        _ request: VerifySignature, within patience: Duration
    ) async throws(ManagementError) -> CheckedSignature {
        let signed = request.signed
        let view = try await keyView(listing: signed.key, that: .verify)
        let key = try key(signed, that: .verify, in: view)
        var call: NodeCall = view.call(with: key, mechanism: signed.mechanism.number, within: patience)
        call.otherValueForBadInput = CKR.SIGNATURE_LEN_RANGE
        if key.objectClass == CKO.PUBLIC_KEY { (call.requirements.keyHolders, call.keys) = (nil, .none) }
        let outcome = await handle.calls.perform(call, with: .listed(key, usedBy: signed.caller)) {
            .data(.verify, key: $0, signed.wireMechanism, input: signed.data, signature: request.signature)
        }
        try reportDenial(in: outcome, of: "verify", with: key)
        if case .failure(let error) = outcome, error.failure == .invalidInput,
            Self.wrongSignature.contains(error.cause.reply?.returnValue ?? CKR.OK)
        {
            return CheckedSignature(valid: false)
        }
        _ = try Self.reply(outcome, "verify with \(signed.key)")
        return CheckedSignature(valid: true)
    }

    /// Random bytes of an HSM.
    package func random(
        _ request: RandomBytes, within patience: Duration
    ) async throws(ManagementError) -> MadeRandom {
        let view = try keyView()
        let outcome = await handle.calls.perform(NodeCall(table: view.table, timeLimit: patience)) { _ in
            .randomBytes(count: UInt32(clamping: request.bytes))
        }
        return MadeRandom(try bytes(of: outcome, "generate random bytes"))
    }

    /// What is left for the long way when the short one has used the time up.
    private static let leastTime = Duration.milliseconds(100)

    /// Derives a card's key over the rings; nil when this node has to go another way about it: the key is sealed, new,
    /// or on no endpoint that answers.
    func diversifyDirectly(_ request: DiversifyKey, within patience: Duration) async throws(ManagementError)
        -> DiversifiedKey?
    {
        guard let view = handle.keyBoard.view, let part = view.diversification([request], within: patience)
        else { return nil }
        let outcome = await handle.calls.perform(part.call, with: part.key, part.operation)
        if case .failure(let error) = outcome, error.failure == .crashedHosts { throw .crashedHosts }
        if let error = Self.failedCheck(in: outcome) { throw error }
        guard case .success(let reply) = outcome, case .derived(let keys) = reply.body else { return nil }
        return keys.first.map { DiversifiedKey(request, $0) }
    }

    /// Derives a card's key from a master key.
    package func diversify(
        _ request: DiversifyKey, within patience: Duration
    ) async throws(ManagementError) -> DiversifiedKey {
        let end = Clock.moment.now + patience
        if let derived = try await diversifyDirectly(request, within: patience) { return derived }
        // The long way says why not, and knows keys that are sealed or new.
        let patience = max(end - Clock.moment.now, Self.leastTime)
        let node = await onLoop { $0.snapshot }
        let usable = try await usableKey(labelled: request.master, node.catalog)
        return DiversifiedKey(
            request,
            try await derive(request.request, from: usable, reveals: request.reveals, node, within: patience))
    }

    package func diversify(
        _ requests: [DiversifyKey], within patience: Duration
    ) async -> [Result<DiversifiedKey, ManagementError>] {
        let end = Clock.moment.now + patience
        var results = [Result<DiversifiedKey, ManagementError>?](repeating: nil, count: requests.count)
        if let view = handle.keyBoard.view {
            let groups = view.groups(of: requests).compactMap { places in
                view.diversification(places.map { requests[$0] }, within: patience).map {
                    (places: places, part: $0)
                }
            }
            let outcomes = await handle.calls.performTogether(groups.map(\.part))
            for (group, outcome) in zip(groups, outcomes) {
                if let error = Self.failedCheck(in: outcome) {
                    for place in group.places { results[place] = .failure(error) }
                }
                guard case .success(let reply) = outcome, case .derived(let keys) = reply.body else {
                    continue
                }
                for (place, key) in zip(group.places, keys) {
                    results[place] = .success(DiversifiedKey(requests[place], key))
                }
            }
        }
        // Sealed keys, and whatever an endpoint did not answer, take their own ways at the same time.
        return await withTaskGroup(of: (Int, Result<DiversifiedKey, ManagementError>).self) { group in
            for (place, request) in requests.enumerated() where results[place] == nil {
                let left = max(end - Clock.moment.now, Self.leastTime)
                group.addTask {
                    let result = await Result.catching { () async throws(ManagementError) in
                        try await self.diversify(request, within: left)
                    }
                    return (place, result)
                }
            }
            for await (place, result) in group { results[place] = result }
            return results.compactMap(\.self)
        }
    }

    // MARK: -

    /// A result that has not passed its check is not computed in another way, which might reach only a faulty HSM.
    private static func failedCheck(in outcome: EndpointCalls.Outcome<OperationReply>) -> ManagementError? {
        guard case .failure(let error) = outcome, error.failure != .unconfirmed else { return nil }
        return ManagementError(.derivationFailed, ofCheck: error.failure)
    }

    private func keyView() throws(ManagementError) -> KeyView {
        guard let view = handle.keyBoard.view else {
            throw ManagementError(.notReady, detail: "This node is still starting.")
        }
        return view
    }

    /// The view follows the log at intervals, so a key counts as unknown only after this node has caught up.
    private func keyView(listing label: String, that may: Directory.Key.Flags) async throws(ManagementError)
        -> KeyView
    {
        let view: KeyView = try keyView()
        guard view.keys(label, that: may).isEmpty else { return view }
        if await !onLoop({ $0.lacksQuorum }) { _ = try await currentNode() }
        await onLoop { $0.look() }
        return try keyView()
    }

    private func key(
        _ request: SignData, that may: Directory.Key.Flags, in view: KeyView
    ) throws(ManagementError) -> Directory.Key {
        let label = request.key
        let found = view.keys(label, that: may)
        guard let key = found.first else {
            throw ManagementError(
                .keyUnknown,
                detail:
                    "No \(may == .sign ? "signing" : "verification") key is labelled '\(label.quotable)'."
            )
        }
        guard found.count == 1 else {
            throw ManagementError(
                .keyAmbiguous, detail: "\(found.count) keys are labelled '\(label.quotable)'.")
        }
        guard request.mechanism.fits(keyType: key.keyType) else {
            throw .invalid(
                "\(request.mechanism.name) cannot be used with the key '\(label.quotable)'",
                "Use a mechanism for keys of its type, such as SHA256_RSA_PKCS for RSA and ECDSA_SHA256 for EC."
            )
        }
        return key
    }

    private static func reply(
        _ outcome: EndpointCalls.Outcome<OperationReply>, _ what: String
    ) throws(ManagementError) -> OperationReply {
        switch outcome {
        case .success(let reply): return reply
        case .failure(let error):
            let (failure, reasons): (CallFailure, [String]) = (error.failure, error.reasons)
            if let error = ManagementError(.operationFailed, ofCheck: failure) { throw error }
            let why = reasons.isEmpty ? "" : " " + reasons.joined(separator: "; ") + "."
            switch failure {
            // All of them are well, and none does it.
            case .rejected, .unsuitable, .invalidInput, .missingMechanism, .outdatedHost:
                throw ManagementError(
                    .invalidRequest, detail: "The endpoints rejected the request to \(what.quotable).\(why)",
                    whatToDo:
                        "Check that the mechanism matches the key type and that the data length is valid.")
            case .crashedHosts: throw .crashedHosts
            case .noEndpoint, .missingKey:
                throw ManagementError(
                    .operationFailed, detail: "No HSM that can \(what.quotable) is in service.\(why)",
                    whatToDo: "'hsmcluster status' shows which HSMs are faulty, drained or unreachable.")
            case .busy: throw ManagementError(.busy, detail: "All endpoints are busy.\(why)")
            case .deadlineExceeded:
                throw ManagementError(.timeout, detail: "No endpoint could \(what.quotable) in time.\(why)")
            default:
                throw ManagementError(
                    .operationFailed, detail: "No endpoint of this node could \(what.quotable).\(why)")
            }
        }
    }

    private func bytes(of outcome: EndpointCalls.Outcome<OperationReply>, _ what: String)
        throws(ManagementError) -> [UInt8]
    {
        guard case .bytes(let bytes) = try Self.reply(outcome, what).body else { throw unexpected(nil) }
        return bytes
    }
}

extension KeyView {
    /// The places of those requests that an HSM answers at once, since it encrypts for them all together. What it
    /// computes for each card is asked for singly, so that several endpoints share the work; so is what has no plan,
    /// since its refusal would be that of the whole group.
    fileprivate func groups(of requests: [DiversifyKey]) -> [[Int]] {
        var groups: [[Int]] = []
        struct Kind: Hashable {
            var master: String
            var reveals: Bool
        }
        var groupOfKind: [Kind: Int] = [:]
        for (place, request) in requests.enumerated() {
            guard let master = master(request.master),
                let plan = try? DiversificationPlan(request.request, master: master.algorithm),
                plan.isEncryption || !master.key.flags.contains(.sign),
                // Otherwise the key is created inside the HSM, and stays there.
                request.reveals || plan.encryptedData == nil
            else {
                groups.append([place])
                continue
            }
            let kind: Kind = Kind(master: request.master, reveals: request.reveals)
            if let group = groupOfKind[kind] {
                groups[group].append(place)
            } else {
                groupOfKind[kind] = groups.count
                groups.append([place])
            }
        }
        return groups
    }

    /// Who can derive these cards' keys, all from one master key, and how; nil when nobody can directly.
    fileprivate func diversification(_ requests: [DiversifyKey], within time: Duration)
        -> EndpointCalls.Part?
    {
        guard let first = requests.first, let master = master(first.master) else { return nil }
        // Older token hosts do not check the key, so restricted keys go over the control socket.
        guard !master.key.attributes.contains(where: { $0.type == CKA.ALLOWED_MECHANISMS }),
            master.key.flags.contains(.derive) || master.key.flags.contains(.encrypt)
        else {
            return nil
        }
        guard !master.key.replicas.isEmpty else { return nil }
        let derivations: [DiversificationRequest] = requests.map(\.request)
        return EndpointCalls.Part(
            call: call(with: master.key, within: time), key: .listed(master.key, usedBy: .api()),
            isDivisible: requests.count > 1
        ) { key in
            let identity: [UInt8] = if case .clusterKey(_, let identifier)? = key { identifier } else { [] }
            return .diversify(
                identity: identity, algorithm: master.algorithm, derivations, reveals: first.reveals)
        }
    }
}

extension SignData {
    fileprivate var caller: KeyCaller { .api(mayUseMasterKeys: mayRevealDerivedKeys) }

    fileprivate var wireMechanism: WireMechanism {
        guard let context else { return mechanism.wire }
        // CK_SIGN_ADDITIONAL_CONTEXT with CKH_HEDGE_PREFERRED.
        return WireMechanism(mechanism.number, .bytes([UInt8](repeating: 0, count: 8) + context))
    }
}

extension SignatureMechanism {
    fileprivate var wire: WireMechanism {
        guard let pss else { return WireMechanism(number) }
        var bytes: [UInt8] = []
        for field in [pss.hash, pss.maskGeneration, pss.saltBytes] {
            bytes += (0..<8).map { UInt8(truncatingIfNeeded: field >> (8 * $0)) }
        }
        return WireMechanism(number, .bytes(bytes))
    }
}

extension DiversifiedKey {
    init(_ request: DiversifyKey, _ derived: DerivedKey) {
        self.init(
            master: request.master, method: request.request.method.rawValue, bits: derived.bits,
            key: derived.value.map { secret in
                var bytes = secret.bytes()
                defer { bytes.zero() }
                return Hex.encode(bytes).uppercased()
            },
            kcv: derived.keyCheckValue, kcvGlobalPlatform: derived.globalPlatformCheckValue)
    }
}
