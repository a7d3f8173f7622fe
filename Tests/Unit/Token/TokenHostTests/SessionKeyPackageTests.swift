import ClusterModel
import OperationWire
import Testing

@Suite struct SessionKeyPackageTests {
    private func aes(_ further: [WireAttribute]) -> KeyGeneration {
        KeyGeneration(
            WireMechanism(Number.aesKeyGeneration),
            template: [attribute(0x161, number(32)), attribute(0x108, yes)] + further)
    }

    private func generate(_ generation: KeyGeneration, _ application: Application) throws -> (
        key: ObjectReference, sealed: [UInt8]
    ) {
        let reply = try application.call(.generatePackaged(generation, mayDefer: false))
        guard case .packaged(_, _, let packages) = reply.body else { throw Missing(description: "\(reply)") }
        return (reply.body.objects[0], packages[0])
    }

    private func wrap(_ key: ObjectReference, _ application: Application) throws -> UInt64 {
        try application.code(
            .wrap(wrappingKey: try application.makeKey(), WireMechanism(Number.aesKeyWrap), key: key))
    }

    @Test func packagedAndRestoredKeysBehaveLikePlainOnes() async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            let (first, second) = (try host.connect(), try host.connect())
            let types: [UInt64] = Array(0x100...0x10C) + Array(0x161...0x166) + Array(0x170...0x172)
            let templates: [[WireAttribute]] = [
                [], [attribute(0x162, yes)],
                [attribute(0x103, yes), attribute(0x162, [0]), attribute(0x104, [0])],
                [attribute(0x170, [0]), attribute(0x171, [0]), attribute(0x172, [0])],
            ]
            // The first key of each kind takes another path, which verifies that the HSM can restore it.
            for template in templates + templates {
                let plain = try first.objects(aes(template).operation)[0]
                let (key, sealed) = try generate(aes(template), first)
                let restored = try second.objects(.restore(sealed))[0]
                #expect(try first.mac(key).returnValue == Number.ok)
                #expect(try second.mac(restored) == first.mac(key))
                for (application, object) in [(first, key), (second, restored)] {
                    #expect(try application.values(of: object, types) == first.values(of: plain, types))
                    #expect(try wrap(object, application) == wrap(plain, first))
                }
            }
        }
    }

    @Test func packagesAreOpaqueAndBoundToTheirUserAndAttributes() async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            let application = try host.connect()
            let (key, sealed) = try generate(aes([attribute(0x162, yes)]), application)
            #expect(try host.connect(as: nil).code(.restore(sealed)) == Number.userNotLoggedIn)
            #expect(try host.connect(as: "web").code(.restore(sealed)) == Number.functionNotPermitted)
            #expect(try application.code(.openData(sealed)) == 0x40)
            for index in stride(from: 0, to: sealed.count, by: 19) {
                var changed = sealed
                changed[index] ^= 1
                #expect(try application.code(.restore(changed)) == 0x40)
            }
            let restricted = try application.bytes(.setAttributes(key, template: [attribute(0x162, [0])]))
            let restored = try application.objects(.restore(restricted))[0]
            #expect(try wrap(restored, application) == Number.keyUnextractable)
            let weakened = try application.call(.setAttributes(restored, template: [attribute(0x162, yes)]))
            #expect(weakened.returnValue == Number.attributeReadOnly && weakened.body == .none)
        }
    }

    @Test func deviceErrorsDoNotTurnPackagingOff() async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            let application = try host.connect()
            func body(under rule: String, mayDefer: Bool = true) throws -> OperationReply.Body {
                try host.endpoint.order(rule)
                let reply = try application.call(.generatePackaged(aes([]), mayDefer: mayDefer))
                #expect(reply.returnValue == Number.ok, "\(rule)")
                return reply.body
            }
            #expect(try body(under: "C_WrapKey 0x30") == .none)
            guard case .handles = try body(under: "C_WrapKey 0x30", mayDefer: false),
                case .packaged = try body(under: "C_WrapKey 0x5 once")
            else { throw Missing(description: "a key without a package, then one with") }
            // Packaging has worked, so this error is no policy either.
            #expect(try body(under: "C_WrapKey 0x5") == .none)
            try host.endpoint.order("")
            _ = try generate(aes([]), application)
        }
    }

    @Test(arguments: ["C_WrapKey 0x69", "C_UnwrapKey 0xD1", "C_WrapKey 0x5"])
    func generationSucceedsWhereKeysCannotBeTransferred(fault: String) async throws {
        try await PolicyHost.with { host in
            try await host.enableStorage()
            try host.endpoint.order(fault)
            let application = try host.connect()
            let body = try application.call(.generatePackaged(aes([attribute(0x162, [0])]), mayDefer: true))
                .body
            guard case .handles = body else { throw Missing(description: "\(body)") }
            #expect(try application.mac(body.objects[0]).returnValue == Number.ok)
            #expect(try application.values(of: body.objects[0], [0x162, 0x164]) == [[0], yes])
        }
    }
}
