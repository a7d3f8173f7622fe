// What the token can do for keys. Its list of mechanisms settles it where it promises everything. Otherwise the list
// may say too little (NSS derives without listing it) or too much (a policy forbids what the firmware could do), so the
// token is tried once somebody is logged in, with session objects that are gone at once.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// What the token can do; nil while that is not settled.
    func profile(of mechanisms: [MechanismType], _ details: [MechanismDescription], isLoggedIn: Bool)
        -> EndpointProfile?
    {
        let expiries = cache.expireTrials()
        if let settledProfile, settledProfile.expiries == expiries { return settledProfile.profile }
        var profile = EndpointProfile(listed: details)
        // A token that fails meanwhile is tried again the next time.
        guard (try? isComplete(details, of: mechanisms)) == true else { return settledProfile?.profile }
        if profile.level != .derives {
            guard isLoggedIn, let level = try? triedLevel(listed: profile.level) else {
                return settledProfile?.profile
            }
            profile.level = level
        }
        settledProfile = (profile, expiries)
        return profile
    }

    /// Whether only mechanisms are missing that the token refuses to describe.
    private func isComplete(_ details: [MechanismDescription], of mechanisms: [MechanismType]) throws -> Bool
    {
        let described = Set(details.map(\.type))
        return try mechanisms.allSatisfy { mechanism in
            try described.contains(UInt64(mechanism.rawValue))
                || rejection { _ = try token.info(of: mechanism) } != nil
        }
    }

    private func triedLevel(listed: EndpointProfile.Level) throws -> EndpointProfile.Level {
        guard try takesKeys(isListed: listed == .encrypts) else { return .keeps }
        guard try encrypts() else { return .copies }
        return try derives(.aes) ? .derives : .encrypts
    }

    /// Whether the token can have a transport key. If it lists what that needs, a policy against import is a
    /// restriction that qualification finds.
    private func takesKeys(isListed: Bool) throws -> Bool {
        if try !privateTransportKeys().isEmpty { return true }
        return try succeeds {
            let transport = try trialTransportKey()
            defer { release(transport) }
            return try isListed
                || OAEPHash.allCases.contains { hash in
                    try rejection { try unwrapTemporaryKey(with: transport, hash) } == nil
                }
        }
    }

    private func encrypts() throws -> Bool {
        try trying(.aes) { key in
            try session.encrypt([UInt8](repeating: 0, count: 16), with: key, using: .aesECB).count == 16
        }
    }

    // MARK: Deriving

    /// Whether the token derives a key from the encryption of data under a key of this kind. Where it does not, a
    /// master key may encrypt, and what others derive is computed from that.
    func derives(_ kind: ApplicationKey.Kind) throws -> Bool {
        // All lengths of a cipher are alike.
        let cipher: KeyAlgorithm = kind == .aes ? .aes256 : .desEDE3
        cache.expireTrials()
        if let known = cache.derivations.withLock({ $0[cipher.kind] }) { return known }
        // The list decides only if no key can be generated for a trial.
        var result = try token.mechanisms().contains(cipher.derivation(data: []).type)
        _ = try trying(cipher.kind) { key in
            result = try rejection { try deriveTemporaryKey(from: key, cipher) } == nil
            return result
        }
        cache.derivations.withLock { $0[cipher.kind] = result }
        return result
    }

    /// The template of a master key on this token.
    func template(of specification: KeySpecification, isTokenObject: Bool = true) throws -> Template {
        var fitting = specification
        fitting.usage = try usage(of: specification)
        return fitting.template(isTokenObject: isTokenObject)
    }

    /// What a master key has to be allowed here.
    func usage(of specification: KeySpecification) throws -> KeyUsage {
        guard specification.usage.contains(.derive), !specification.usage.contains(.encrypt),
            try !derives(specification.algorithm.kind)
        else {
            return specification.usage
        }
        return specification.usage.union(.encrypt)
    }

    /// Runs `body` with a key that exists for this moment; false when the token refuses anything of it.
    private func trying(
        _ kind: ApplicationKey.Kind, _ body: (ObjectHandle) throws -> Bool
    ) throws -> Bool {
        try succeeds {
            let algorithm: KeyAlgorithm = kind == .aes ? .aes256 : .desEDE3
            var template = DerivedTemplate.unreadable(algorithm.keyType)
            template[.derive] = true
            if kind == .aes { template[.valueLength] = UInt(algorithm.keyBytes) }
            return try withTemporary(
                try session.generateKey(algorithm.generation, template: template), body)
        }
    }
}

extension Token {
    /// What the token says of each of these mechanisms; without a login.
    package func describe(_ mechanisms: [MechanismType]) -> [MechanismDescription] {
        mechanisms.compactMap { mechanism in
            guard let info = try? info(of: mechanism) else { return nil }
            return MechanismDescription(
                type: UInt64(mechanism.rawValue), minimumKeySize: UInt64(info.minimumKeySize),
                maximumKeySize: UInt64(info.maximumKeySize), flags: UInt64(info.flags.rawValue))
        }
    }
}
