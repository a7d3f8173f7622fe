import ClusterModel
import Testing
import TokenHostLink

// HSMs in FIPS mode refuse to encrypt with triple DES, and most cards know nothing else.

@Suite struct TripleDESTests {
    @Test func cardsAreAnsweredAlsoWhereTheTokenEncryptsNothing() async throws {
        let endpoint = try TestEndpoint()
        try await endpoint.supervise { host in
            try await host.serving()
            _ = try await host.call(.logIn).get()
            let master = keySpecification(1)
            _ = try await host.call(.generate(.master(master))).get()
            let request = DiversificationRequest(
                method: .ecbEncryptData, input: (0..<32).map { UInt8($0) }, bits: 192, kind: .tripleDES)
            let cards = [
                CardKey.derived(identity: master.identity, algorithm: .aes256, request, .tripleDES),
                .factory(.zero, .tripleDES),
            ]
            let challenge = CardComputation.encrypt([UInt8](repeating: 9, count: 16))
            var answers: [EndpointReply] = []
            for card in cards { answers.append(try await host.call(.computeForCard(card, challenge)).get()) }
            let derivation = EndpointRequest.diversify(
                identity: master.identity, algorithm: .aes256, request, reveals: false)
            let derived = try await host.call(derivation).get()

            try endpoint.order("C_EncryptInit 0x70")
            for (card, answer) in zip(cards, answers) {
                #expect(try await host.call(.computeForCard(card, challenge)).get() == answer)
            }
            #expect(try await host.call(derivation).get() == derived)
            #expect(endpoint.count(of: "C_EncryptInit") > 0)
        }
    }
}
