import ClusterModel
import PKCS11
import Testing
import TokenOperations

// opencryptoki unwraps every key as readable. A token host that ends before it has corrected that leaves such a key.

@Suite struct InterruptedImportTests {
    enum NextStep: CaseIterable { case importKey, promote, removeDuplicates }

    @Test(arguments: NextStep.allCases) func theNextStepProtectsTheKey(step: NextStep) throws {
        let (origin, target) = (try Bench(), try Bench())
        let key = specification(.aes256, isExtractable: true)
        func plant(on bench: Bench, isSensitive: Bool, isExtractable: Bool) throws {
            _ = try bench.plant([UInt8](repeating: 7, count: 32), .aes) {
                $0[.id] = key.identity
                $0[.label] = key.label
                $0[.sensitive] = isSensitive
                $0[.extractable] = isExtractable
            }
        }
        try plant(on: origin, isSensitive: true, isExtractable: true)
        let (proof, wrapped) = (try origin.proof(key), try origin.export(key, to: target))
        if step != .importKey { try plant(on: target, isSensitive: true, isExtractable: false) }
        try plant(on: target, isSensitive: false, isExtractable: true)
        let request: EndpointRequest =
            switch step {
            case .importKey: .importKey(.master(key), wrapped)
            case .promote: .promote(.master(key), wrapped, challenge: Bench.challenge, proof: proof)
            case .removeDuplicates: .removeDuplicates(key, challenge: Bench.challenge, proof: proof)
            }
        _ = try target.endpoint.perform(request)
        #expect(try target.scan("CMS MK").map(\.isSensitive) == [true])
        #expect(try target.proof(key) == proof)
    }
}
