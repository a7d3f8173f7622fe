import ClusterModel
import PKCS11
import Testing
import TokenOperations

// Several objects of one key on a real token: one that is the key stays.

@Suite struct DuplicateTests {
    private let value = [UInt8](repeating: 7, count: 32)

    private func plant(
        _ bench: Bench, _ key: KeySpecification, _ value: [UInt8], isExtractable: Bool = false
    ) throws {
        _ = try bench.plant(value, .aes) {
            $0[.id] = key.identity
            $0[.label] = key.label
            $0[.extractable] = isExtractable
        }
    }

    private func remove(_ bench: Bench, _ key: KeySpecification, _ proof: KeyProof) throws -> EndpointReply {
        try bench.endpoint.perform(.removeDuplicates(key, challenge: Bench.challenge, proof: proof))
    }

    @Test(arguments: [true, false])
    func oneIsLeftAndItMayBeWrappedIfThatIsWanted(isExtractable: Bool) throws {
        let bench = try Bench()
        let key = specification(.aes256, isExtractable: isExtractable)
        try plant(bench, key, value)
        let proof = try bench.proof(key)
        #expect(try remove(bench, key, proof) == .destroyed(0))
        try plant(bench, key, value, isExtractable: true)
        try plant(bench, key, value)
        #expect(try remove(bench, key, proof) == .destroyed(2))
        let left = try bench.scan("CMS MK")
        #expect(left.map(\.isExtractable) == [isExtractable])
        #expect(try bench.proof(key) == proof)
    }

    @Test func theOneThatIsTheKeyStaysAndWithoutSuchAOneAllDo() throws {
        let bench = try Bench()
        let key = specification(.aes256)
        try plant(bench, key, value)
        let proof = try bench.proof(key)
        try plant(bench, key, value.map { $0 ^ 1 }, isExtractable: true)
        let wrong = KeyProof(keyCheckValue: proof.keyCheckValue, probe: "00")
        let failure = bench.failure(
            of: .removeDuplicates(key, challenge: Bench.challenge, proof: wrong))
        #expect(failure?.kind == .keyMismatch)
        #expect(try bench.scan("CMS MK").count == 2)
        #expect(try remove(bench, key, proof) == .destroyed(1))
        #expect(try bench.proof(key) == proof)
    }

    @Test func objectsWithAnotherLabelAreNotOurs() throws {
        let bench = try Bench()
        let key = specification(.aes256)
        try plant(bench, key, value)
        let proof = try bench.proof(key)
        var other = key
        other.label = "CMS MK 9"
        try plant(bench, other, value)
        #expect(try remove(bench, key, proof) == .destroyed(0))
        #expect(try bench.scan("CMS MK").count == 2)
    }
}
