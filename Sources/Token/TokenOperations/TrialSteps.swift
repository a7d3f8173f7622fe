// Single trials with temporary session objects. Qualification runs all of them; other requests run one when they have
// to choose between two ways.

import ClusterModel
import PKCS11
import SoftwareVault

extension TokenOperator {
    /// Runs a trial and describes it for a report.
    func trial(_ name: String, _ body: () throws -> Void) throws -> (Qualification.Trial, Rejection?) {
        var trial: Qualification.Trial = Qualification.Trial(name: name)
        let start: ContinuousClock.Instant = .now
        let rejection: Rejection? = try rejection(body)
        trial.microseconds = Int64((ContinuousClock.now - start) / .microseconds(1))
        guard var rejection else { return (trial, nil) }
        (trial.function, trial.returnValue) = (rejection.failure.function, rejection.failure.returnValue)
        // The failure of an import has its return value only in the text, which also suspects the wrapped key.
        if trial.returnValue == nil, let function = trial.function,
            let value = Self.mayMeanBadBlob.first(where: { rejection.reason.contains("\($0)") })
        {
            (trial.returnValue, rejection.reason) = (UInt64(value.rawValue), "import: \(function): \(value)")
        }
        trial.error = rejection.reason
        return (trial, rejection)
    }

    /// Fails with the name of an operation that the trials had to skip because it has crashed an earlier token host.
    func namingCrash(_ trials: () throws -> HSMReply) throws -> EndpointReply {
        let result: Result<HSMReply, any Error> = Result(catching: trials)
        guard let operation = ModuleCalls.filter?.stopped else { return .hsm(try result.get()) }
        throw EndpointFailure(
            .returnValue, function: operation.functionName, returnValue: CKR.FUNCTION_CANCELED,
            detail: operation.crashText + " and is skipped for now")
    }

    /// The token's transport key, or a session key pair like it.
    struct TrialTransportKey {
        var privateKey: ObjectHandle
        var publicKey: TransportPublicKey
        var temporaries: [ObjectHandle] = []
    }

    func trialTransportKey() throws -> TrialTransportKey {
        if let key = try privateTransportKeys().first, let half = try publicHalf(ofTransportKey: key) {
            return TrialTransportKey(privateKey: key, publicKey: half)
        }
        let pair = try generate(
            withBits: TransportKeyLimits.minimumBits, or: TransportKeyLimits.preferredBits
        ) {
            try generateKeyPair(
                .rsaKeyPairGeneration,
                publicTemplate: TransportTemplate.publicHalf(bits: $0, isTokenObject: false),
                privateTemplate: TransportTemplate.privateHalf(isTokenObject: false))
        }
        return TrialTransportKey(
            privateKey: pair.privateKey,
            publicKey: TransportPublicKey(
                modulus: try session.attribute(.modulus, of: pair.publicKey) ?? [], publicExponent: [1, 0, 1]),
            temporaries: [pair.publicKey, pair.privateKey])
    }

    func release(_ transport: TrialTransportKey) {
        for object in transport.temporaries { try? session.destroyObject(object) }
    }

    /// Unwraps a key that was wrapped in software, which also shows that the token honours the hash.
    func unwrapTemporaryKey(with transport: TrialTransportKey, _ hash: OAEPHash) throws {
        var destination = transport.publicKey
        destination.hashes = [hash]
        let wrapped = try SoftwareVault.wrap(Self.trialValue(), in: [.direct], for: destination)
        try session.destroyObject(
            unwrapOneTimeKey(
                wrapped.encryptedKey, with: transport.privateKey, using: .rsaOAEP(hash: hash.function)))
    }

    /// Whether the token opens a key that was wrapped in software with this key wrap.
    func unwraps(_ wrap: KeyWrap, using mechanism: Mechanism) throws -> Bool {
        let transport = try trialTransportKey()
        defer { release(transport) }
        return try OAEPHash.allCases.contains { hash in
            var destination = transport.publicKey
            (destination.hashes, destination.wraps) = ([hash], [wrap])
            let wrapped = try SoftwareVault.wrap(Self.trialValue(), in: [wrap], for: destination)
            return try rejection {
                let oneTime = try unwrapOneTimeKey(
                    wrapped.encryptedWrappingKey, with: transport.privateKey,
                    using: .rsaOAEP(hash: hash.function))
                try withTemporary(oneTime) {
                    try session.destroyObject(
                        unwrapOneTimeKey(wrapped.encryptedKey, with: $0, using: mechanism))
                }
            } == nil
        }
    }

    func unwrapOneTimeKey(_ blob: [UInt8], with key: ObjectHandle, using mechanism: Mechanism) throws
        -> ObjectHandle
    {
        try UnwrapForms(WrappingKeyTemplate.destination, secretBytes: KeyAlgorithm.aes256.keyBytes).unwrap {
            template throws(PKCS11Error) in
            try session.unwrapKey(blob, with: key, using: mechanism, template: template)
        }
    }

    /// The best hash for RSA-OAEP that this token and the destination support.
    func oaepHash(for destination: TransportPublicKey) throws -> OAEPHash {
        try destination.accepts(.sha256) && (!destination.accepts(.sha1) || wrapsWithSHA256())
            ? .sha256 : .sha1
    }

    /// False if the destination accepts no hash that this token is known or presumed to have.
    func canWrap(for destination: TransportPublicKey) throws -> Bool {
        try destination.accepts(.sha1) || destination.accepts(.sha256) && wrapsWithSHA256()
    }

    private func wrapsWithSHA256() throws -> Bool {
        cache.expireTrials()
        return try cache.trialTurn.result {
            cache.wrapsWithSHA256.withLock { $0 }
        } trial: {
            let works: Bool = try succeeds {
                let transport = try trialTransportKey()
                defer { release(transport) }
                try unwrapTemporaryKey(with: transport, .sha256)
                return try crosses(to: transport, using: .rsaOAEP(hash: .sha256)) > 0
            }
            cache.wrapsWithSHA256.withLock { $0 = works }
            return works
        }
    }

    /// Wraps a key for the token itself and unwraps it. Returns the wrapped length.
    func crosses(to transport: TrialTransportKey, using mechanism: Mechanism) throws -> Int {
        try withTemporary(try session.generateKey(.aesKeyGeneration, template: WrappingKeyTemplate.source)) {
            key in
            let wrapped = try wrap(key, under: transport.publicKey, using: mechanism)
            try session.destroyObject(unwrapOneTimeKey(wrapped, with: transport.privateKey, using: mechanism))
            return wrapped.count
        }
    }

    func createPlaintextKey() throws {
        var template = DerivedTemplate.unreadable(.aes)
        template[.value] = Self.trialValue()
        let key = try session.createObject(template)
        try session.destroyObject(key)
    }

    func deriveTemporaryKey(from key: ObjectHandle, _ cipher: KeyAlgorithm) throws {
        try deriveTemporaryKey(from: key, using: cipher.derivation(data: [UInt8](repeating: 0, count: 16)))
    }

    func deriveTemporaryKey(from key: ObjectHandle, using mechanism: Mechanism) throws {
        var template = DerivedTemplate.unreadable(.aes)
        template[.valueLength] = 16
        try session.destroyObject(session.deriveKey(from: key, using: mechanism, template: template))
    }

    static func trialValue() -> [UInt8] {
        (0..<KeyAlgorithm.aes256.keyBytes).map { _ in .random(in: 0 ... .max) }
    }
}

extension ModuleOperation {
    var crashText: String { "\(self) has crashed the module" }
}

extension OAEPHash {
    var function: HashFunction { self == .sha256 ? .sha256 : .sha1 }
}
