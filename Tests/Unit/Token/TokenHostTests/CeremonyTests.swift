import ClusterModel
import Foundation
import Testing
import TokenHostLink

// Key ceremonies in a real token host: the token puts the key together where it can, else the token host does.

@Suite struct CeremonyTests {
    private static let components = [
        "A": ("0F0E0D0C0B0A09080706050403020100", "E53113"),
        "B": ("0F1F2F3F4F5F6F7F8F9FAFBFCFDFEFFF", "2AE161"),
        "C": ("22332233223322332233223322332233", "83E0C5"),
        // The check values of A that GlobalPlatform and X9.24 know.
        "G": ("0F0E0D0C0B0A09080706050403020100", "C1CCDA"),
        "M": ("0F0E0D0C0B0A09080706050403020100", "2CDB45"),
        "0": ("00000000000000000000000000000000", "66E94B"),
    ]

    private func ceremony(
        _ names: String, _ algorithm: KeyAlgorithm, for destination: TransportPublicKey,
        checkValue: String? = nil
    ) throws -> KeyComponents {
        let components = try names.map { name in
            let (value, checkValue) = try #require(Self.components[String(name)])
            var bytes = try #require(Hex.decode(value))
            return KeyComponent(
                value: SecretValue(moving: &bytes),
                checkValue: try #require(Hex.decode(checkValue)))
        }
        return KeyComponents(
            algorithm: algorithm, components: components, destinations: [destination],
            checkValue: checkValue.flatMap { Hex.decode($0) })
    }

    @Test(arguments: [true, false])
    func componentsBecomeOneKeyInsideTheTokenWhereItCan(canCombine: Bool) async throws {
        let endpoint = try TestEndpoint()
        var configuration = try endpoint.configuration()
        if canCombine {
            configuration.environment.append(EnvironmentVariable(name: "FAULTY_MODULE_COMBINES", value: "1"))
        }
        try await endpoint.supervise(configuration) { host in
            try await host.serving()
            _ = try await host.call(.logIn).get()
            guard case .transportKey(let destination) = try await host.call(.transportKey).get() else {
                Issue.record("no transport key")
                return
            }
            for (names, checkValue) in [("AB", "FDE4FB"), ("ABC", "AB412E")] {
                let request = try ceremony(names, .aes128, for: destination, checkValue: checkValue)
                let reply = try await host.call(.combine(request)).get()
                guard case .combined(let key) = reply else {
                    Issue.record("\(reply)")
                    return
                }
                #expect(key.keyCheckValue == checkValue && key.packages.count == 1)
            }
            #expect(endpoint.count(of: "CKM_XOR_BASE_AND_DATA") == (canCombine ? 3 : 0))
            // What is refused is refused before anything is put together.
            let refusals = [
                ("AA", "are the same"), ("ABA", "the components 1 and 3 are the same"),
                ("A0B", "component 2 is all zeros"), ("GB", "GlobalPlatform's"),
                ("MB", "the CMAC of a zero block"),
            ]
            for (names, reason) in refusals {
                let refused = await host.failure(.combine(try ceremony(names, .aes128, for: destination)))
                #expect(refused?.kind == .componentRefused && refused?.detail.contains(reason) == true)
            }
            #expect(endpoint.count(of: "CKM_XOR_BASE_AND_DATA") == (canCombine ? 3 : 0))
            let other = try ceremony("AB", .aes128, for: destination, checkValue: "2AE161")
            #expect(await host.failure(.combine(other))?.detail.contains("the whole key") == true)
        }
    }
}
