import ClusterModel
import OperationWire
import RingLink
import Testing

// Requests go to the token host directly, so no check in the provider can hide a missing one there.

@Suite struct KeyAuthorizationTests {
    private let signs = ObjectAttribute(CKA.SIGN, true)
    private let derives = ObjectAttribute(CKA.DERIVE, true)
    private let block = [UInt8](repeating: 7, count: 16)

    @Test func clusterKeysAreNeverCombinedOrDigested() async throws {
        try await PolicyHost.with { host in
            let key = try await host.key(1, rules: [derives])
            let application = try host.connect()
            let template = secretKeyTemplate.filter { $0.type != CKA.VALUE_LEN }
            let own = try application.objects(.createObject(template: template + [attribute(0x11, block)]))[0]
            let joined = try application.objects(
                .derive(base: own, WireMechanism(0x360, .object(own)), template: template))
            #expect(try application.values(of: joined[0], [0x11]) == [block + block])

            let denied: [(ObjectReference, WireMechanism)] = [
                (own, WireMechanism(0x360, .object(key))), (key, WireMechanism(0x360, .object(own))),
                (key, WireMechanism(0x362, .stringData(block))),
                (key, WireMechanism(0x363, .stringData(block))),
                (key, WireMechanism(0x364, .stringData(block))),
                (key, WireMechanism(0x365, .bytes(number(0)))),
                (key, WireMechanism(0x8000_0001)),
            ]
            for (base, mechanism) in denied {
                #expect(
                    try application.code(.derive(base: base, mechanism, template: template))
                        == Number.functionNotPermitted)
                #expect(
                    try application.code(.deriveValue(base: base, mechanism, template: template))
                        == Number.functionNotPermitted)
            }
            let rawHandle = WireMechanism(0x360, .bytes(number(2)))
            #expect(try application.code(.derive(base: own, rawHandle, template: template)) == 0x71)
            #expect(["CKM_CONCATENATE", "CKM_XOR_BASE_AND_DATA"].map(host.endpoint.count) == [1, 0])

            #expect(
                try application.code(.streamBegin(1, .digest, key: nil, WireMechanism(Number.sha256)))
                    == Number.ok)
            #expect(try application.code(.streamUpdateKey(1, key)) == 0x67)
            #expect(try application.code(.streamUpdateKey(1, own)) == Number.ok)

            try host.publish { $0.allowedDerivations = [0x8000_0001] }
            try await eventually("the allowed mechanism reaches the module") {
                try application.call(.derive(base: key, WireMechanism(0x8000_0001), template: template))
                    .origin == .module
            }
        }
    }

    @Test func onlyListedTokenObjectsAreReachable() async throws {
        try await PolicyHost.with { host in
            let key = try await host.key(1, rules: nil)
            let application = try host.connect()
            #expect(try application.mac(key).returnValue == Number.keyHandleInvalid)
            try host.publish { ($0.keys[keySpecification(1).identity], $0.keys[[5]]) = ([signs], [signs]) }
            #expect(try application.mac(key).returnValue == Number.ok)

            let other = try host.connect(as: "web")
            let own = try other.objects(
                .generateKey(
                    WireMechanism(Number.aesKeyGeneration),
                    template: secretKeyTemplate + [attribute(0x102, [5])]))
            let named = ObjectReference.clusterKey(objectClass: Number.secretKey, identifier: [5])
            #expect(try application.mac(named).returnValue == Number.keyHandleInvalid)
            #expect(try other.mac(own[0]).returnValue == Number.ok)

            try host.publish { $0.keys = KeyRuleTable() }
            try await eventually("a destroyed key is unusable") {
                try application.mac(key).returnValue == Number.keyHandleInvalid
            }
        }
    }

    @Test func usesMechanismsAndCopyableAreEnforced() async throws {
        try await PolicyHost.with { host in
            let key = try await host.key(
                1,
                rules: [
                    signs, ObjectAttribute(CKA.DECRYPT, true),
                    ObjectAttribute(CKA.COPYABLE, false),
                    ObjectAttribute(CKA.ALLOWED_MECHANISMS, number: Number.aesCMAC),
                ])
            let application = try host.connect()
            let ecb = WireMechanism(0x1081)
            #expect(try application.mac(key).returnValue == Number.ok)
            #expect(
                try application.code(.data(.encrypt, key: key, ecb, input: block, signature: []))
                    == Number.functionNotPermitted)
            #expect(try application.code(.data(.decrypt, key: key, ecb, input: block, signature: [])) == 0x70)
            #expect(try application.code(.streamBegin(1, .decrypt, key: key, ecb)) == 0x70)
            #expect(try application.code(.copyObject(key, template: [])) == Number.actionProhibited)
        }
    }

    @Test func diversificationIsHeldToTheRulesOfItsKey() async throws {
        try await PolicyHost.with { host in
            let master = [ObjectAttribute(CKA.masterKeyRule, true), derives]
            let cmacOnly = master + [ObjectAttribute(CKA.ALLOWED_MECHANISMS, number: CKM.AES_CMAC)]
            let suspended = master + [ObjectAttribute(CKA.stateRule, Array("suspended".utf8))]
            let rows: [([ObjectAttribute]?, [DiversificationMethod], UInt64)] = [
                (master, [.an10922, .ecbEncryptData], CKR.OK),
                (cmacOnly, [.an10922], CKR.OK),
                (cmacOnly, [.an10922, .ecbEncryptData], CKR.MECHANISM_INVALID),
                (suspended, [.an10922], Number.functionNotPermitted),
                ([derives], [.an10922], Number.functionNotPermitted),
                ([ObjectAttribute(CKA.destroyedRule, true)], [.an10922], Number.keyHandleInvalid),
                (nil, [.an10922], Number.keyHandleInvalid),
            ]
            let (node, application) = (try host.connect(as: nil), try host.connect())
            node.client.noteOwnWork()
            for (number, (rules, methods, expected)) in zip(UInt8(1)..., rows) {
                _ = try await host.key(number, rules: rules)
                let operation = OperationWire.Operation.diversify(
                    identity: keySpecification(number).identity, algorithm: .aes256,
                    methods.map { DiversificationRequest(method: $0, input: block) }, reveals: true)
                #expect(try node.code(operation) == expected, "key \(number)")
                #expect(try application.code(operation) == CKR.FUNCTION_NOT_SUPPORTED)
            }
        }
    }

    @Test func copiesInheritRestrictions() async throws {
        try await PolicyHost.with { host in
            let restrictions = [
                ObjectAttribute(CKA.ALLOWED_MECHANISMS, number: Number.aesCMAC),
                ObjectAttribute(CKA.storedAlwaysAuthenticate, true),
            ]
            let key = try await host.key(1, rules: [signs] + restrictions)
            let application = try host.connect()
            let copy = try application.objects(.copyObject(key, template: []))[0]
            func keep(_ template: [ObjectAttribute]) throws -> UInt64 {
                let key = ApplicationKey(
                    mechanism: Number.aesKeyGeneration, template: template, publicTemplate: nil)
                return try application.code(.keep(RequestID(high: 1, low: 1), key, copy))
            }
            for weaker in [
                derives, ObjectAttribute(CKA.ALLOWED_MECHANISMS, []),
                ObjectAttribute(CKA.ALLOWED_MECHANISMS, number: 0x1081),
                ObjectAttribute(CKA.storedAlwaysAuthenticate, false),
            ] { #expect(try keep([signs, weaker]) == Number.attributeReadOnly) }
            #expect(try keep([signs]) == Number.ok)
            try await eventually("the node is asked") { !host.host.asked.all.isEmpty }
            guard case .keep(let kept, object: _) = host.host.asked.all[0].request else {
                throw Missing(description: "another request")
            }
            #expect(kept.template == [signs] + restrictions)
        }
    }

    @Test func alwaysAuthenticateNeedsThePasswordForEachOperation() async throws {
        try await PolicyHost.with { host in
            let stored = try await host.key(
                1, rules: [signs, ObjectAttribute(CKA.storedAlwaysAuthenticate, true)])
            let application = try host.connect()
            let original = try application.objects(
                .generateKey(
                    WireMechanism(Number.aesKeyGeneration),
                    template: secretKeyTemplate + [attribute(0x202, yes)]))[0]
            let copy = try application.objects(.copyObject(original, template: []))[0]
            #expect(
                try application.code(.setAttributes(copy, template: [attribute(0x202, [0])]))
                    == Number.attributeReadOnly)
            for key in [stored, copy] {
                #expect(try application.code(login("cms", "wrong")) == Number.pinIncorrect)
                #expect(try application.mac(key).returnValue == Number.userNotLoggedIn)
                // Older providers log in without a session after a rejection; newer ones name it in advance.
                for session: UInt64 in [0, 1] {
                    #expect(
                        try application.call(login("cms", "correct horse"), session: session).returnValue
                            == Number.ok)
                    #expect(try application.mac(key).returnValue == Number.ok)
                }
                #expect(try application.mac(key).returnValue == Number.userNotLoggedIn)
            }
        }
    }

    @Test func privateDataNeedsALoginAndIsAuthenticated() async throws {
        try await PolicyHost.with { host in
            let storageKey = try await host.enableStorage()
            let application = try host.connect()
            for value in [[], block, [UInt8](repeating: 7, count: 30_000)] {
                var sealed = try application.bytes(.sealData(value))
                #expect(sealed.firstRange(of: block) == nil)
                #expect(try application.bytes(.openData(sealed)) == value)
                #expect(try host.connect(as: nil).code(.openData(sealed)) == Number.userNotLoggedIn)
                #expect(try application.code(.restore(sealed)) == 0x40)
                #expect(try application.code(.openData(Array(sealed.prefix(40)))) == 0x40)
                sealed[sealed.count - 1] ^= 1
                #expect(try application.code(.openData(sealed)) == 0x40)
            }
            #expect(try application.mac(storageKey).returnValue == Number.keyHandleInvalid)
        }
    }
}
