import ClusterModel
import Failover
import ManagementModel
import OperationWire

// Signing, checking, deriving and random bytes for callers of the API, with the token hosts of any node.

/// Computing with the cluster's keys.
struct KeyUse: ServicePart {
    let handle: NodeHandle

    /// CKR_SIGNATURE_INVALID and CKR_SIGNATURE_LEN_RANGE: the endpoint has looked, and the signature is wrong.
    private static let wrongSignature: Set<UInt64> = [CKR.SIGNATURE_INVALID, CKR.SIGNATURE_LEN_RANGE]
    /// How many requests of one batch are in progress at once.
    private static let requestsOfBatch: Int = 32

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

    /// Derives a card's key from a master key.
    package func diversify(
        _ request: DiversifyKey, within patience: Duration
    ) async throws(ManagementError) -> DiversifiedKey {
        DiversifiedKey(request, try await derive(request.derivation, within: patience))
    }

    package func diversify(
        _ requests: [DiversifyKey], within patience: Duration
    ) async -> [Result<DiversifiedKey, ManagementError>] {
        let results: [DerivationResult] = await derive(
            requests.map(\.derivation), parallel: Self.requestsOfBatch, within: patience)
        return zip(requests, results).map { request, result in result.map { DiversifiedKey(request, $0) } }
    }

    // MARK: -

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

extension DiversifyKey {
    fileprivate var derivation: CardDerivation {
        CardDerivation(master: master, request: request, reveals: reveals)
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
