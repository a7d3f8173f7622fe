import ClusterModel
import Testing

@Suite struct TransientErrorTests {
    private func qualify(_ host: PolicyHost, under rule: String, stores: Bool = false) async throws
        -> Qualification?
    {
        try host.endpoint.order(rule)
        let reply = await host.host.call(.hsm(.qualify(usesTokenObjects: stores)))
        guard case .success(.hsm(.qualified(let found))) = reply else { return nil }
        return found
    }

    @Test func onlyRepeatableErrorsBecomeRestrictions() async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            for function in ["C_DeriveKey", "C_WrapKey", "C_CreateObject"] {
                for value in ["0x5", "0x6", "0x80001234"] {
                    let found = try await qualify(host, under: "\(function) \(value) once")
                    #expect(found?.profile.restrictions == [], "\(function) \(value)")
                }
            }
            // CKR_FUNCTION_CANCELED and CKR_SESSION_COUNT.
            for value in ["0x50", "0xB1"] {
                #expect(try await qualify(host, under: "C_DeriveKey \(value)") == nil, "\(value)")
            }
            let ambiguous = try #require(try await qualify(host, under: "C_DeriveKey 0x6"))
            #expect(ambiguous.profile.has(.noDerive) && ambiguous.isDoubtful == true)
            let definite = try #require(try await qualify(host, under: "C_DeriveKey 0x70"))
            #expect(definite.profile.has(.noDerive) && definite.isDoubtful == nil)
        }
    }

    @Test func fullTokenIsToldFromBusyOne() async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            func generate(_ number: UInt8, under rule: String) async throws -> EndpointFailure? {
                try host.endpoint.order(rule)
                return await host.host.failure(.generate(.master(keySpecification(number))))
            }
            #expect(try await generate(1, under: "C_GenerateKey busy once") == nil)
            #expect(try await generate(2, under: "operations busy")?.isFull == false)
            #expect(try await generate(2, under: "vendor full")?.isFull == true)
            // Even trials that otherwise store nothing show it, until there is room again.
            #expect(try await qualify(host, under: "vendor full")?.fullError != nil)
            let freed = try #require(try await qualify(host, under: ""))
            #expect(freed.fullError == nil)
            #expect(try await qualify(host, under: "")?.usedTokenObjects == false)
        }
    }
}
