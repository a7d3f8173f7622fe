// Deriving a card's key, inside the token as far as it goes. In this order:
//   1. The key is the leading part of one encryption, and nobody is to see it: the token makes it and computes its
//      check value; it never leaves.
//   2. Every part is a CMAC, and the master may sign: the token computes the MACs.
//   3. Otherwise the token encrypts single blocks under the master (by derivation where it may derive, else by
//      encryption) and they are chained here; what stands in between is zeroed.
// A master key that may only derive is no barrier by itself: whoever can derive a readable key from chosen data has its
// codebook (docs/operate/key-exposure.md).
// Each card of a batch takes the way that it would take alone, so a batch exposes nothing more.

import ClusterModel
import Diversification
import PKCS11
import SoftwareVault

extension TokenOperator {
    /// The keys that `requests` describe, from the master key `identity`; with their values only when `reveals`.
    func derive(
        _ requests: [DiversificationRequest], from identity: [UInt8], _ algorithm: KeyAlgorithm, reveals: Bool
    ) throws -> [DerivedKey] {
        let plans = try requests.map { request in
            do throws(DiversificationError) {
                return try DiversificationPlan(request, master: algorithm)
            } catch {
                throw EndpointFailure(.invalidRequest, detail: "diversify: \(error)")
            }
        }
        return try withMaster(identity, algorithm) { try derive(plans, from: $0, reveals: reveals) }
    }

    /// Runs `body` with the remembered object of a master key, and again after a search if that is no longer valid.
    func withMaster<Value>(
        _ identity: [UInt8], _ algorithm: KeyAlgorithm, _ body: (MasterObject) throws -> Value
    )
        throws -> Value
    {
        if let known = masters[identity], known.algorithm == algorithm, known.handle.isValid {
            do {
                return try body(known)
            } catch let error as PKCS11Error where error.isInvalidHandle {
                // It was made anew meanwhile.
                masters[identity] = nil
            }
        }
        let key = try existingKey(identity: identity, algorithm: algorithm)
        let master = try masterObject(key, algorithm)
        if masters.count >= MasterObject.kept { masters = [:] }
        masters[identity] = master
        return try body(master)
    }

    /// Carries a plan out with the master key object `key`.
    func derive(
        _ plan: DiversificationPlan, from key: ObjectHandle, _ algorithm: KeyAlgorithm, reveals: Bool
    ) throws -> DerivedKey {
        try derive([plan], from: try masterObject(key, algorithm), reveals: reveals)[0]
    }

    private func derive(
        _ plans: [DiversificationPlan], from master: MasterObject, reveals: Bool
    ) throws -> [DerivedKey] {
        var keys: [DerivedKey?] = reveals ? plans.map { _ in nil } : try deriveInside(plans, from: master)
        let others = keys.indices.filter { keys[$0] == nil }
        var values = try values(of: others.map { plans[$0] }, master)
        defer { for index in values.indices { values[index].zero() } }
        for (index, place) in others.enumerated() {
            let plan = plans[place]
            // Its bytes are in this process already: to have the token take the key in for this would be three calls
            // more.
            let checks =
                plan.hasKeySize
                ? try SoftwareVault.checkValues(of: values[index], plan.kind) : SoftwareVault.CheckValues()
            keys[place] = DerivedKey(
                value: reveals ? SecretValue(moving: &values[index]) : nil, bits: plan.keyBytes * 8,
                keyCheckValue: checks.usual, globalPlatformCheckValue: checks.globalPlatform)
        }
        return keys.compactMap(\.self)
    }

    private func values(of plans: [DiversificationPlan], _ master: MasterObject) throws -> [[UInt8]] {
        var values: [[UInt8]?] = master.maySign ? try macs(plans, master) : plans.map { _ in nil }
        let others = values.indices.filter { values[$0] == nil }
        do {
            for (place, value) in zip(others, try chain(others.map { plans[$0] }, master)) {
                values[place] = value
            }
        } catch {
            for index in values.indices { values[index]?.zero() }
            throw error
        }
        return values.compactMap(\.self)
    }

    func masterObject(_ handle: ObjectHandle, _ algorithm: KeyAlgorithm) throws -> MasterObject {
        let permissions = try session.attributes(
            of: handle,
            [
                AttributeKey<Bool>.derive.type, AttributeKey<Bool>.encrypt.type, AttributeKey<Bool>.sign.type,
            ])
        return MasterObject(
            handle: handle, algorithm: algorithm,
            mayDerive: permissions[.derive] == true,
            mayEncrypt: permissions[.encrypt] == true, maySign: permissions[.sign] == true)
    }

    /// What a card's key makes of blocks. The token computes it where it makes such a key and encrypts with it.
    func compute(
        _ computation: CardComputation, _ plan: DiversificationPlan, from master: MasterObject,
        _ kind: CardKeyKind
    ) throws -> [UInt8] {
        var template = DerivedTemplate.card(plan.kind.keyType(bytes: plan.keyBytes))
        if plan.kind == .aes { template[.valueLength] = UInt(plan.keyBytes) }
        if master.mayDerive, let data = plan.encryptedData,
            let object = try derivedObject(data, master, template),
            let result = try withTemporary(
                object,
                { object in try unlessRefused(plan.kind) { try compute(computation, with: object, kind) } })
        {
            return result
        }
        var value = try values(of: [plan], master)[0]
        defer { value.zero() }
        return try SoftwareVault.compute(computation, with: value, kind)
    }

    /// Nil when the token refuses to encrypt with triple DES, as HSMs in FIPS mode do since 2024.
    private func unlessRefused<Result>(_ kind: DerivedKeyKind, _ body: () throws -> Result) throws -> Result?
    {
        do {
            return try body()
        } catch let error as PKCS11Error where kind == .tripleDES && Self.isAboutTheCipher(error) {
            return nil
        }
    }

    private static func isAboutTheCipher(_ error: PKCS11Error) -> Bool {
        [
            .mechanismInvalid, .functionNotSupported, .actionProhibited, .keyTypeInconsistent,
            .keyFunctionNotPermitted, .mechanismParameterInvalid,
        ].contains(error.returnValue)
    }

    // MARK: Inside

    /// Closing a session destroys its keys with one request. With the one that opens it, that pays from three keys.
    /// More than eight would take more of the HSM's room than a session of an application may.
    private static let keysOfSession: ClosedRange<Int> = 3...8

    /// The keys that are the leading part of an encryption, as objects that cannot be read. Nil where the token does
    /// not make one, or where it would be another one (its parity, its form).
    private func deriveInside(_ plans: [DiversificationPlan], from master: MasterObject) throws
        -> [DerivedKey?]
    {
        let places: [Int] = plans.indices.filter { master.mayDerive && plans[$0].fitsInside }
        var series: CallSeries = CallSeries(with: master.handle)
        var base: MasterObject = master
        base.handle = series.key
        var made: [DerivedKey?] = []
        while places.count - made.count >= Self.keysOfSession.lowerBound, session.registry.allowsLingering {
            let next: [DiversificationPlan] = places[made.count...].prefix(Self.keysOfSession.upperBound).map
            { plans[$0] }
            let keys: [DerivedKey] = try deriveInNewSession(next, from: base, &series)
            made += keys
            if keys.count < next.count { break }
        }
        for place in places[made.count...] {
            try series.willCall(in: session)
            made.append(try deriveInside(plans[place], from: base, mayLeaveKey: false))
        }
        try series.end(in: session)
        var keys: [DerivedKey?] = plans.map { _ in nil }
        for (place, key) in zip(places, made) { keys[place] = key }
        return keys
    }

    /// Derives keys in a session whose end destroys them. It stops at the first that fails, because the cause may be
    /// the room that the others take, and derives none if the HSM has no session to spare.
    private func deriveInNewSession(
        _ plans: [DiversificationPlan], from master: MasterObject, _ series: inout CallSeries
    ) throws -> [DerivedKey] {
        guard let new = try? token.openSession(readWrite: true) else { return [] }
        let own: Session = exchange(&session, with: new)
        let keys: Result<[DerivedKey], any Error> = Result {
            try deriveLeavingKeys(plans, from: master, &series)
        }
        session = own
        return try keys.get()
    }

    private func deriveLeavingKeys(
        _ plans: [DiversificationPlan], from master: MasterObject, _ series: inout CallSeries
    ) throws -> [DerivedKey] {
        var keys: [DerivedKey] = []
        for plan in plans {
            try series.willCall(in: session)
            do {
                guard let key = try deriveInside(plan, from: master, mayLeaveKey: true) else { break }
                keys.append(key)
            } catch let error as PKCS11Error where !error.isInvalidHandle {
                break
            }
        }
        return keys
    }

    /// - Parameter mayLeaveKey: The caller is about to close the session.
    private func deriveInside(_ plan: DiversificationPlan, from master: MasterObject, mayLeaveKey: Bool)
        throws
        -> DerivedKey?
    {
        var template = DerivedTemplate.unreadable(plan.kind.keyType(bytes: plan.keyBytes))
        if plan.kind == .aes { template[.valueLength] = UInt(plan.keyBytes) }
        guard let data = plan.encryptedData, let object = try derivedObject(data, master, template) else {
            return nil
        }
        let checks: SoftwareVault.CheckValues? = try withTemporary(
            object, unless: { _ in mayLeaveKey && session.mayPostponeDestruction(of: object) },
            { object in try unlessRefused(plan.kind) { try checkValues(of: object, plan.kind) } })
        guard let checks else { return nil }
        return DerivedKey(
            value: nil, bits: plan.keyBytes * 8, keyCheckValue: checks.usual,
            globalPlatformCheckValue: checks.globalPlatform)
    }

    /// Nil when the token does not like the form of such a key.
    private func derivedObject(
        _ data: [UInt8], _ master: MasterObject, _ template: Template
    ) throws -> ObjectHandle? {
        do {
            return try session.deriveKey(
                from: master.handle, using: master.algorithm.derivation(data: data), template: template)
        } catch {
            let canEncryptInstead = master.mayEncrypt && !error.isTransient
            guard Self.isAboutTheForm(error) || canEncryptInstead else { throw error }
            return nil
        }
    }

    /// The keys whose parts the token computes as MACs. Nil for the others, and for all if it has no CMAC.
    private func macs(_ plans: [DiversificationPlan], _ master: MasterObject) throws -> [[UInt8]?] {
        var results: [[[UInt8]]] = plans.map { _ in [] }
        defer {
            for place in results.indices {
                for part in results[place].indices { results[place][part].zero() }
            }
        }
        var series: CallSeries = CallSeries(with: master.handle)
        cards: for (place, plan) in plans.enumerated() {
            for message in plan.messages ?? [] {
                try series.willCall(in: session)
                guard let result = try mac(message, with: series.key, master.algorithm) else { break cards }
                results[place].append(result)
            }
        }
        try series.end(in: session)
        var keys: [[UInt8]?] = []
        for (place, plan) in plans.enumerated() {
            keys.append(results[place].count == plan.parts.count ? plan.key(from: &results[place]) : nil)
        }
        return keys
    }

    /// Nil when the token has no CMAC.
    private func mac(_ message: [UInt8], with key: ObjectHandle, _ algorithm: KeyAlgorithm) throws -> [UInt8]?
    {
        do {
            return try session.sign(message, with: key, using: algorithm.cmac)
        } catch  where error.returnValue == .mechanismInvalid {
            return nil
        }
    }

    // MARK: Block by block

    private func chain(_ plans: [DiversificationPlan], _ master: MasterObject) throws -> [[UInt8]] {
        let runs = plans.map { CodebookRun($0) }
        while true {
            // Each block is encrypted on its own, so those of many keys go in one call.
            let asked = runs.map { $0.nextBlocks() }
            let blocks = Array(asked.joined())
            guard !blocks.isEmpty else { return runs.map { $0.finish() } }
            var ciphertext = try encrypt(blocks, under: master)
            defer { ciphertext.zero() }
            guard ciphertext.count == blocks.count else {
                throw EndpointFailure(
                    .keyMismatch, detail: "diversify: the token returned ciphertext of an unexpected length")
            }
            var start = 0
            for (run, blocks) in zip(runs, asked) where !blocks.isEmpty {
                var part = Array(ciphertext[start..<start + blocks.count])
                start += blocks.count
                run.take(&part)
            }
        }
    }

    /// Single blocks under the master key.
    private func encrypt(_ blocks: [UInt8], under master: MasterObject) throws -> [UInt8] {
        if master.mayEncrypt {
            return try session.encrypt(blocks, with: master.handle, using: master.algorithm.codebook)
        }
        guard master.mayDerive else {
            throw EndpointFailure(
                .mechanismMissing,
                detail:
                    "diversify: this master key permits neither derivation nor encryption; use "
                    + "sp800-108-cmac with a key that permits signing, or another master key")
        }
        let ciphertext = try unlessPolicyRefuses {
            do {
                return try read(blocks, master, as: .genericSecret)
            } catch let error as PKCS11Error where error.function == .deriveKey && Self.isAboutTheForm(error)
            {
                return try pairwise(blocks, master)
            }
        }
        guard let ciphertext else {
            throw EndpointFailure(
                .mechanismMissing,
                detail:
                    "diversify: the HSM does not reveal derived keys, and this master key may not encrypt; "
                    + "use a master key with --use derive,encrypt,sign")
        }
        return ciphertext
    }

    /// The same through AES keys of 16 bytes, for a token that derives no secrets of any length.
    private func pairwise(_ blocks: [UInt8], _ master: MasterObject) throws -> [UInt8] {
        var ciphertext: [UInt8] = []
        ciphertext.reserveCapacity(blocks.count + 16)
        for start in stride(from: 0, to: blocks.count, by: 16) {
            var pair = Array(blocks[start..<min(start + 16, blocks.count)])
            pair += [UInt8](repeating: 0, count: 16 - pair.count)
            var part = try read(pair, master, as: .aes)
            ciphertext += part
            part.zero()
        }
        ciphertext.removeLast(ciphertext.count - blocks.count)
        return ciphertext
    }

    /// The encryption of `blocks` as the value of a readable derived key, which exists for this moment.
    private func read(_ blocks: [UInt8], _ master: MasterObject, as type: KeyType) throws -> [UInt8] {
        var template = DerivedTemplate.readable(type)
        template[.valueLength] = UInt(blocks.count)
        let object = try session.deriveKey(
            from: master.handle, using: master.algorithm.derivation(data: blocks), template: template)
        return try withTemporary(object) { object in
            guard let value = try session.attribute(.value, of: object) else {
                throw EndpointFailure(
                    .keyNotExtractable, detail: "diversify: the token does not reveal the derived value")
            }
            return value
        }
    }

    // MARK: Check values

    /// The usual one and, for AES, GlobalPlatform's: the first three bytes of the encryption of a block of zeros and
    /// one of ones, both at once.
    private func checkValues(
        of object: ObjectHandle, _ kind: DerivedKeyKind
    ) throws -> SoftwareVault.CheckValues {
        let block = kind == .aes ? 16 : 8
        let blocks =
            [UInt8](repeating: 0, count: block) + [UInt8](repeating: 1, count: kind == .aes ? block : 0)
        var encrypted = try session.encrypt(blocks, with: object, using: kind == .aes ? .aesECB : .des3ECB)
        defer { encrypted.zero() }
        guard encrypted.count == blocks.count else {
            throw EndpointFailure(
                .keyMismatch, detail: "diversify: the token returned ciphertext of an unexpected length")
        }
        func value(at start: Int) -> String {
            Hex.encode(encrypted[start..<start + Self.checkValueBytes]).uppercased()
        }
        return SoftwareVault.CheckValues(
            usual: value(at: 0), globalPlatform: kind == .aes ? value(at: block) : nil)
    }
}

/// A master key object and what it may do.
struct MasterObject {
    /// How many of them are remembered.
    static let kept = 1_024

    var handle: ObjectHandle
    let algorithm: KeyAlgorithm
    let mayDerive: Bool
    let mayEncrypt: Bool
    let maySign: Bool
}

/// Session objects that derivations make. Every permission is written down.
enum DerivedTemplate {
    /// A key of which only its check value is wanted.
    static func unreadable(_ type: KeyType) -> Template {
        template(type) {
            $0[.sensitive] = true
            $0[.extractable] = false
            $0[.encrypt] = true
        }
    }

    /// A card's key that answers a challenge.
    static func card(_ type: KeyType) -> Template {
        template(type) {
            $0[.sensitive] = true
            $0[.extractable] = false
            $0[.encrypt] = true
            $0[.decrypt] = true
        }
    }

    /// A value to be read at once.
    static func readable(_ type: KeyType) -> Template {
        template(type) {
            $0[.sensitive] = false
            $0[.extractable] = true
            $0[.encrypt] = false
        }
    }

    private static func template(_ type: KeyType, _ change: (inout Template) -> Void) -> Template {
        var template = Template {
            $0[.objectClass] = .secretKey
            $0[.keyType] = type
            $0[.token] = false
            $0[.private] = true
            $0[.decrypt] = false
            $0[.sign] = false
            $0[.verify] = false
            $0[.derive] = false
            $0[.wrap] = false
            $0[.unwrap] = false
        }
        change(&template)
        return template
    }
}

extension DerivedKeyKind {
    /// CKA_KEY_TYPE of such a key.
    func keyType(bytes: Int) -> KeyType {
        switch self {
        case .aes: .aes
        case .tripleDES: bytes == KeyAlgorithm.desEDE2.keyBytes ? .des2 : .des3
        }
    }
}
