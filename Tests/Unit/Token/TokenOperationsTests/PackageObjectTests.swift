// Keys whose value an application has given: what their token tells of them, and that every copy repeats the proof.

import ClusterModel
import PKCS11
import Testing

@testable import TokenOperations

extension Bench {
    private func offer(_ handle: ObjectHandle, as number: UInt64) {
        let key = SuppliedKey()
        offers[number] = (key, key.offer(handle))
    }

    /// A session object that was made by a mechanism of the key's kind, as it stands after an application has brought
    /// its value.
    fileprivate func offer(
        _ key: ApplicationKey, _ number: UInt64, curve: [UInt8] = []
    ) throws -> [UInt8] {
        let mechanism = Mechanism(MechanismType(rawValue: UInt(key.mechanism)))
        var template = Template {
            $0[.token] = false

            $0[.sensitive] = true
            $0[.extractable] = true
        }
        for attribute in key.template where (0x104...0x10C).contains(attribute.type) {
            template[AttributeKey<[UInt8]>(AttributeType(rawValue: UInt(attribute.type)))] = attribute.value
        }
        guard key.kind?.isPair == true else {
            template[.encrypt] = true
            if key.masterAlgorithm != nil { template[.derive] = true }
            if key.kind == .aes || key.kind == .genericSecret, let bytes = key.secretBytes {
                template[.valueLength] = UInt(bytes)
            }
            offer(try observer.generateKey(mechanism, template: template), as: number)
            return []
        }
        template[.sign] = true
        let pair = try observer.generateKeyPair(
            mechanism,
            publicTemplate: Template {
                $0[.token] = false
                if key.kind == .ec { $0[.ecParameters] = curve } else { $0[.modulusBits] = 2_048 }
            }, privateTemplate: template)
        offer(pair.privateKey, as: number)
        let telling: AttributeKey<[UInt8]> = key.kind == .ec ? .ecPoint : .modulus
        let told = try observer.attribute(telling, of: pair.publicKey)
        try observer.destroyObject(pair.publicKey)
        return told ?? []
    }

    fileprivate func package(
        _ key: ApplicationKey, _ number: UInt64, for other: Bench
    ) throws -> PackagedObject {
        let request = EndpointRequest.packageObject(
            ObjectPackaging(
                object: offers[number]?.number ?? 0, key: key, challenge: Self.challenge,
                destinations: [try other.transportKey()])
        )
        guard case .packaged(let packaged) = try endpoint.perform(request) else { throw Unexpected() }
        return packaged
    }
}

@Suite struct PackageObjectTests {
    private static func key(
        _ mechanism: UInt64, bytes: UInt64? = nil, label: String = "till", uses: [UInt64] = []
    ) -> ApplicationKey {
        var template = [ObjectAttribute(CKA.LABEL, Array(label.utf8))]
        if let bytes { template.append(ObjectAttribute(CKA.VALUE_LEN, number: bytes)) }
        template += uses.map { ObjectAttribute($0, true) }
        var key = ApplicationKey(mechanism: mechanism, template: template, publicTemplate: nil)
        key.isImported = true
        return key.completed()
    }

    private static let secrets = [
        key(0x1080, bytes: 32), key(0x1080, bytes: 16, uses: [CKA.DERIVE]), key(0x130), key(0x131),
        key(0x131, uses: [CKA.SIGN]), key(0x350, bytes: 20), key(0x350, bytes: 64),
    ]

    /// The object identifiers of P-256, P-384, P-521 (RFC 5480 §2.1.1.1) and secp256k1 (SEC 2 §A.2.1).
    private static let curves: [[UInt8]] = [
        ApplicationCase.prime256, [0x06, 0x05, 0x2B, 0x81, 0x04, 0x00, 0x22],
        [0x06, 0x05, 0x2B, 0x81, 0x04, 0x00, 0x23], [0x06, 0x05, 0x2B, 0x81, 0x04, 0x00, 0x0A],
    ]

    private func expectCopy(of key: ApplicationKey, _ packaged: PackagedObject, on other: Bench) throws {
        var known = key
        if key.kind?.isPair == true { known.publicAttributes = packaged.attributes }
        let copy = ObjectSpecification(
            identity: [UInt8](repeating: 5, count: KeyIdentity.byteCount), label: "\(ObjectLabel.prefix)5",
            key: known, isExtractable: false)
        let wrapped = try #require(packaged.packages.first)
        #expect(try other.endpoint.perform(.importKey(.application(copy), wrapped)) == .made(adopted: false))
        #expect(try other.prove(copy).proof == packaged.proof)
    }

    @Test(arguments: secrets) func copiesOfAGivenSecretRepeatItsProof(key: ApplicationKey) throws {
        let (source, destination) = (try Bench(), try Bench())
        #expect(key.problem == nil)
        _ = try source.offer(key, 77)
        let packaged = try source.package(key, 77, for: destination)
        #expect(packaged.attributes.number(CKA.VALUE_LEN).map { Int($0) } == key.secretBytes)
        try expectCopy(of: key, packaged, on: destination)
    }

    @Test(arguments: curves) func thePublicPointFollowsFromSignatures(curve: [UInt8]) throws {
        let (source, destination) = (try Bench(), try Bench())
        let key = Self.key(0x1040, uses: [CKA.DERIVE])
        let point = try source.offer(key, 78, curve: curve)
        let packaged = try source.package(key, 78, for: destination)
        #expect(packaged.attributes.value(CKA.EC_POINT) == point)
        try expectCopy(of: key, packaged, on: destination)
    }

    @Test func anRSAKeyTellsItsPublicHalfItself() throws {
        let (source, destination) = (try Bench(), try Bench())
        let key = Self.key(0, uses: [CKA.DECRYPT])
        let modulus = try source.offer(key, 79)
        let packaged = try source.package(key, 79, for: destination)
        #expect(packaged.attributes.value(CKA.MODULUS) == modulus)
        try expectCopy(of: key, packaged, on: destination)
    }

    /// What is a master key by its label is proved and imported as one.
    @Test(arguments: [(0x1080 as UInt64, KeyAlgorithm.aes256), (0x131, .desEDE3), (0x130, .desEDE2)])
    func aGivenMasterKeyRepeatsTheProofOfMasterKeys(mechanism: UInt64, algorithm: KeyAlgorithm) throws {
        for uses in [[], [CKA.DERIVE], [CKA.ENCRYPT, CKA.DECRYPT]] {
            let (source, destination) = (try Bench(), try Bench())
            let key = Self.key(
                mechanism, bytes: mechanism == 0x1080 ? 32 : nil, label: "CMS MK 00", uses: uses)
            #expect(key.masterAlgorithm == algorithm)
            _ = try source.offer(key, 80)
            let packaged = try source.package(key, 80, for: destination)
            let copy = specification(algorithm, usage: key.masterUsage, isExtractable: false)
            let wrapped = try #require(packaged.packages.first)
            #expect(try destination.receive(copy, wrapped) == false)
            #expect(try destination.proof(copy) == packaged.proof)
        }
    }

    @Test func whatIsNotWhatItWasSaidToBeIsRefusedAndLeavesNothing() throws {
        let (source, destination) = (try Bench(), try Bench())
        _ = try destination.transportKey()
        _ = try source.offer(Self.secrets[0], 81)
        let before = try source.objectCount()
        func failure(_ key: ApplicationKey, _ number: UInt64) throws -> EndpointFailure.Kind? {
            source.failure(
                of: .packageObject(
                    ObjectPackaging(
                        object: source.offers[number]?.number ?? 0, key: key, challenge: Bench.challenge,
                        destinations: [try destination.transportKey()])))?.kind
        }
        #expect(try failure(Self.key(0x1080, bytes: 16), 81) == .keyMismatch)
        #expect(try failure(Self.key(0x131), 81) == .keyNotFound)
        #expect(try failure(Self.secrets[0], 82) == .keyNotFound)
        #expect(try source.objectCount() == before)
    }
}
