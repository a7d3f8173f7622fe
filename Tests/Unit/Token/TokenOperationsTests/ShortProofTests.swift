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

    @Test(arguments: [KeyAlgorithm.aes128, .aes256, .desEDE3], [KeyUsage.derive, .factoryKey])
    func eachAlternativeTellsAKeyFromItsReplacement(algorithm: KeyAlgorithm, usage: KeyUsage) throws {
        let bench = try Bench()
        var key = specification(algorithm, isExtractable: true)
        key.usage = usage
        _ = try bench.generate(key)
        let expected = ExpectedProof(
            replica: .master(identity: key.identity, algorithm: algorithm), challenge: Bench.challenge,
            proof: try bench.proof(key), lifetimeMilliseconds: 0)
        let all = AlternativeProof.Function.allCases
        let request = EndpointRequest.hsm(.alternativeProofs(expected, all))
        var report = AlternativeProofReport()
        if case .hsm(.alternativeProofs(let computed)) = try bench.endpoint.perform(request) {
            report = computed
        }
        #expect(report.isProved && report.proofs.map(\.function) == (usage == .derive ? [.derivation] : all))
        #expect(report.proofs.count + report.forbidden.count == all.count)
        func verdicts() -> Set<Bool?> {
            Set(report.proofs.map { try? bench.endpoint.reproduces($0, with: expected.replica) })
        }
        #expect(verdicts() == [true])
        _ = try bench.destroy(key)
        #expect(verdicts() == [nil])
        _ = try bench.generate(key)
        #expect(verdicts() == [false])
        let failure = #expect(throws: EndpointFailure.self) { try bench.endpoint.perform(request) }
        #expect(failure?.kind == .keyMismatch)
    }
}
