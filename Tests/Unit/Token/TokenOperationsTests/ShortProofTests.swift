import ClusterModel
import Testing
import TokenOperations

// The short proof must agree with the full one for every kind of master key.

@Suite struct ShortProofTests {
    @Test(
        arguments: [KeyAlgorithm.aes128, .aes256, .desEDE3],
        [KeyUsage.derive, .encrypt, [.derive, .encrypt]])
    func tellsAKeyFromItsReplacement(algorithm: KeyAlgorithm, usage: KeyUsage) throws {
        let bench = try Bench()
        var key = specification(algorithm, isExtractable: true)
        key.usage = usage
        _ = try bench.generate(key)
        let expected = ExpectedProof(
            replica: .master(identity: key.identity, algorithm: algorithm), challenge: Bench.challenge,
            proof: try bench.proof(key), lifetimeMilliseconds: 0)
        func verdicts() -> [Bool?] {
            [false, true].map { try? bench.endpoint.reproduces(expected, derives: $0) { _ in false } }
        }
        #expect(verdicts() == [true, true])
        _ = try bench.destroy(key)
        #expect(verdicts() == [nil, nil])
        _ = try bench.generate(key)
        #expect(verdicts() == [false, false])
    }
}
