import ClusterModel
import PKCS11
import Testing
import TokenOperations

// A token host that ends during C_UnwrapKey can leave a key without a value on SoftHSM, and a readable one on
// opencryptoki.

@Suite struct InterruptedImportTests {
    enum Leftover: CaseIterable { case valueless, readable }
    enum NextStep: CaseIterable {
        case importMasterKey, importApplicationKey, promoteMasterKey, promoteApplicationKey, removeDuplicates
    }

    private let key = specification(.aes256, isExtractable: true)
    private let value = [UInt8](repeating: 7, count: 32)

    private func plant(
        _ value: [UInt8], on bench: Bench, isSensitive: Bool = true, isExtractable: Bool = true
    ) throws {
        _ = try bench.plant(value, .aes) {
            $0[.id] = key.identity
            $0[.label] = key.label
            $0[.sensitive] = isSensitive
            $0[.extractable] = isExtractable
            $0[.modifiable] = false
        }
    }

    @Test(arguments: Leftover.allCases, NextStep.allCases)
    func theNextStepLeavesOneFinishedObject(leftover: Leftover, step: NextStep) throws {
        let (origin, target) = (try Bench(), try Bench())
        let object = ObjectSpecification(
            identity: key.identity, label: "\(ObjectLabel.prefix)1",
            key: ApplicationCase("AES", CKM.AES_KEY_GEN, uses: [CKA.DERIVE], bytes: 32).key,
            isExtractable: true)
        try plant(value, on: origin)
        let (proof, objectProof) = (try origin.proof(key), try origin.prove(object).proof)
        let wrapped = try origin.export(key, to: target)
        if step != .importMasterKey, step != .importApplicationKey {
            try plant(value, on: target, isExtractable: false)
        }
        try plant(leftover == .valueless ? [] : value, on: target, isSensitive: leftover != .readable)
        let request: EndpointRequest =
            switch step {
            case .importMasterKey: .importKey(.master(key), wrapped)
            case .importApplicationKey: .importKey(.application(object), wrapped)
            case .promoteMasterKey: .promote(.master(key), wrapped, challenge: Bench.challenge, proof: proof)
            case .promoteApplicationKey:
                .promote(.application(object), wrapped, challenge: Bench.challenge, proof: objectProof)
            case .removeDuplicates: .removeDuplicates(key, challenge: Bench.challenge, proof: proof)
            }
        _ = try target.endpoint.perform(request)
        let found = try target.scan("CMS MK")
        #expect(found.map(\.isSensitive) == [true])
        #expect(found.map(\.isExtractable) == [step != .removeDuplicates])
        #expect(try target.proof(key) == proof)
    }

    @Test func discardingSparesWhatIsIntactOrOnlyReturnsErrors() throws {
        let target = try Bench()
        try plant(value, on: target)
        let proof = try target.proof(key)
        try plant([], on: target)
        try plant([UInt8](repeating: 8, count: 32), on: target, isExtractable: false)
        _ = try target.endpoint.perform(
            .hsm(.repairReplica(.master(key), nil, challenge: Bench.challenge, proof: proof)))
        #expect(try target.scan("CMS MK").map(\.isExtractable) == [true, true])
    }

    @Test func aReadableKeyWithAnotherValueIsKept() throws {
        let (origin, target) = (try Bench(), try Bench())
        try plant(value, on: origin)
        try plant([UInt8](repeating: 8, count: 32), on: target, isSensitive: false)
        let (proof, wrapped) = (try target.proof(key), try origin.export(key, to: target))
        #expect(target.failure(of: .importKey(.master(key), wrapped))?.kind == .keyMismatch)
        #expect(try target.scan("CMS MK").count == 1)
        #expect(try target.proof(key) == proof)
    }
}
