// The keys of applications on their way from token to token: every kind, and every use by which a copy may have to
// prove itself.

import ClusterModel
import PKCS11
import SoftHSMFixture
import Testing

@testable import TokenOperations

/// A key that an application might ask for.
struct ApplicationCase: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let key: ApplicationKey

    init(_ name: String, _ mechanism: UInt64, uses: [UInt64], bytes: UInt64? = nil, isPair: Bool = false) {
        testDescription = name
        var template = uses.map { ObjectAttribute($0, true) }
        if let bytes { template.append(ObjectAttribute(CKA.VALUE_LEN, number: bytes)) }
        let publicTemplate =
            mechanism == 0
            ? [ObjectAttribute(CKA.MODULUS_BITS, number: 2_048)]
            : [ObjectAttribute(CKA.EC_PARAMS, Self.prime256)]
        key = ApplicationKey(
            mechanism: mechanism, template: template, publicTemplate: isPair ? publicTemplate : nil)
    }

    /// The object identifier of P-256 (RFC 5480 §2.1.1.1).
    static let prime256: [UInt8] = [0x06, 0x08, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 0x03, 0x01, 0x07]

    static let all = [
        ApplicationCase("AES that encrypts", 0x1080, uses: [CKA.ENCRYPT], bytes: 32),
        ApplicationCase("AES that decrypts", 0x1080, uses: [CKA.DECRYPT], bytes: 16),
        ApplicationCase("AES that signs", 0x1080, uses: [CKA.SIGN], bytes: 24),
        ApplicationCase("AES that derives", 0x1080, uses: [CKA.DERIVE], bytes: 32),
        ApplicationCase("triple DES that signs", 0x131, uses: [CKA.SIGN]),
        ApplicationCase("secret of 20 bytes", 0x350, uses: [CKA.SIGN, CKA.VERIFY], bytes: 20),
        ApplicationCase("RSA that signs", 0, uses: [CKA.SIGN], isPair: true),
        ApplicationCase("RSA that decrypts", 0, uses: [CKA.DECRYPT], isPair: true),
        ApplicationCase("RSA that unwraps", 0, uses: [CKA.UNWRAP], isPair: true),
        ApplicationCase("EC that signs", 0x1040, uses: [CKA.SIGN], isPair: true),
        ApplicationCase("EC that derives", 0x1040, uses: [CKA.DERIVE], isPair: true),
    ]
}

extension Bench {
    func prove(
        _ specification: ObjectSpecification
    ) throws -> (proof: KeyProof, attributes: [ObjectAttribute]) {
        let request = EndpointRequest.verify(.application(specification), challenge: Self.challenge)
        guard case .objectProof(let proof, let attributes) = try endpoint.perform(request) else {
            throw Unexpected()
        }
        return (proof, attributes)
    }

    func send(_ specification: ObjectSpecification, to other: Bench) throws -> WrappedKey {
        let request = EndpointRequest.exportKey(
            .application(specification), destination: try other.transportKey())
        guard case .wrapped(let wrapped) = try endpoint.perform(request) else { throw Unexpected() }
        return wrapped
    }
}

@Suite struct ApplicationKeyTests {
    private func specification(_ key: ApplicationKey, _ last: UInt8 = 1) -> ObjectSpecification {
        ObjectSpecification(
            identity: [UInt8](repeating: last, count: KeyIdentity.byteCount),
            label: "\(ObjectLabel.prefix)\(last)", key: key, isExtractable: true)
    }

    @Test(arguments: ApplicationCase.all)
    func copiesOfEveryKindProveThemselves(case one: ApplicationCase) throws {
        try expectCopy(of: one, from: Bench(), to: Bench())
    }

    /// SoftHSM has CKM_RSA_AES_KEY_WRAP since 2.7.0.
    static let hasOneStep = (try? Bench().token.mechanisms().contains(.rsaAESKeyWrap)) ?? false

    @Test(
        .enabled(if: hasOneStep, "$HSMCLUSTER_SOFTHSM names no SoftHSM 2.7.0"), arguments: ApplicationCase.all
    )
    func tokensThatWrapInOneStepExchangeKeysWithThoseThatNeedTwo(case one: ApplicationCase) throws {
        func oneStep() throws -> Bench {
            let bench = try Bench()
            #expect(try bench.endpoint.mechanism(for: .padded)?.type != .rsaAESKeyWrap)
            bench.endpoint.cache.wrapTrials.withLock {
                $0 = [.plain: .init(), .padded: .init(mechanism: .rsaAESKeyWrap(hash: .sha1)), .cbc: .init()]
            }
            return bench
        }
        try expectCopy(of: one, from: Bench(), to: oneStep())
        try expectCopy(of: one, from: oneStep(), to: Bench())
    }

    private func expectCopy(of one: ApplicationCase, from source: Bench, to destination: Bench) throws {
        var object = specification(one.key)
        #expect(try source.endpoint.perform(.generate(.application(object))) == .made(adopted: false))
        #expect(try source.endpoint.perform(.generate(.application(object))) == .made(adopted: true))
        let (proof, attributes) = try source.prove(object)
        #expect(attributes.isEmpty != (one.key.kind?.isPair == true))
        object.key.publicAttributes = attributes
        let wrapped = try source.send(object, to: destination)
        var copy = object
        copy.isExtractable = false
        #expect(
            try destination.endpoint.perform(.importKey(.application(copy), wrapped)) == .made(adopted: false)
        )
        #expect(
            try destination.endpoint.perform(.importKey(.application(copy), wrapped)) == .made(adopted: true))
        #expect(try destination.prove(object).proof == proof)
        let found = try #require(try destination.scan("CMS MK").first)
        #expect(found.identity == object.identity && found.isSensitive && !found.isExtractable)
        #expect(throws: EndpointFailure.self) { try destination.send(object, to: source) }
    }

    @Test func anotherKeyDoesNotProveItself() throws {
        let (first, second) = (try Bench(), try Bench())
        for key in [ApplicationCase.all[0].key, ApplicationCase.all[6].key] {
            var object = specification(key, UInt8(10 + (key.publicTemplate == nil ? 0 : 1)))
            _ = try first.endpoint.perform(.generate(.application(object)))
            _ = try second.endpoint.perform(.generate(.application(object)))
            let (proof, attributes) = try first.prove(object)
            object.key.publicAttributes = attributes
            #expect((try? second.prove(object))?.proof != proof)
        }
    }

    @Test func destroyingLeavesNothingOfTheKey() throws {
        let (source, destination) = (try Bench(), try Bench())
        let before = try source.objectCount()
        let object = specification(ApplicationCase.all[6].key)
        _ = try source.endpoint.perform(.generate(.application(object)))
        _ = try source.prove(object)
        _ = try source.send(object, to: destination)
        // The shared wrapping key stays until the token host's cleanup.
        #expect(try source.objectCount() == before + 3)
        let destroy = EndpointRequest.destroy(identity: object.identity, label: object.label)
        #expect(try source.endpoint.perform(destroy) == .destroyed(2))
        #expect(try source.objectCount() == before + 1)
    }
}
