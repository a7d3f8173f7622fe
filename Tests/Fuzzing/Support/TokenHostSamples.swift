import ClusterModel
import TokenHostLink

// One message of every kind, with requests and answers of every kind.

enum TokenHostSamples {
    static var messages: [(name: String, message: TokenHostMessage)] {
        let vitals = TokenHostVitals(
            busyThreads: 1, stuckThreads: 0, queuedRequests: 2, longestCallMilliseconds: 30,
            residentKibibytes: 9_000)
        let hello = TokenHostHello(process: 100, configurationDigest: .max, program: [1, 2])
        let others: [(String, TokenHostMessage)] = [
            ("hello", .hello(hello)), ("ping", .ping(sequence: 1)),
            ("pong", .pong(sequence: 1, vitals: vitals)), ("starting", .state(.starting)),
            ("serving", .state(.serving(token, pin: .accepted))), ("failed", .state(.failed(failure))),
            ("failure", .reply(id: 3, outcome: .failure(failure))),
        ]
        return others
            + requests.map { ("request-\($0.name.replacing(" ", with: "-"))", message($0)) }
            + vaultRequests.map { ("request-vault-\($0)", message(.vault($1))) }
            + replies.map { ("reply-\($0)", .reply(id: 3, outcome: .success($1))) }
    }

    static let token = TokenDescription(
        label: "hsm-a", serialNumber: "1", manufacturer: "m", model: "m", mechanisms: [1, 0x1081, .max],
        isLoggedIn: true)
    static let failure = EndpointFailure(
        .returnValue, function: "C_GenerateKey", returnValue: 0x30, detail: "the device failed")
    private static let identity = CatalogScenario.identity(0).bytes
    private static let specification = KeySpecification(
        identity: identity, label: "CMS MK 4099", algorithm: .aes256, usage: [.derive, .mac],
        isExtractable: true)
    private static let wrapped = WrappedKey(
        encryptedWrappingKey: [1, 2, 3], encryptedKey: [4, 5], usesSHA256: true)

    private static var secret: SecretValue {
        var bytes = [UInt8](repeating: 7, count: 16)
        return SecretValue(moving: &bytes)
    }
    static var derived: DerivedKey {
        DerivedKey(value: secret, bits: 128, keyCheckValue: "A1B2C3", globalPlatformCheckValue: nil)
    }

    private static func message(_ request: EndpointRequest) -> TokenHostMessage {
        .request(id: 3, request: request, deadlineMilliseconds: 5_000)
    }

    private static let requests: [EndpointRequest] = [
        .inspect, .logIn, .forgetRejectedPIN, .scan(labelPrefix: "CMS MK"), .generate(.master(specification)),
        .transportKey, .exportKey(.master(identity: identity), destination: CatalogScenario.transportKey),
        .importKey(.master(specification), wrapped),
        .verify(.master(identity: identity, algorithm: .aes128), challenge: [UInt8](repeating: 1, count: 32)),
        .restrict(identity: identity), .destroy(identity: identity, label: "CMS MK 4099"),
        .diversify(
            identity: identity, algorithm: .aes128, .init(method: .an10922, input: [4]), reveals: true),
        .combine(
            KeyComponents(
                algorithm: .aes128, components: [KeyComponent(value: secret, checkValue: [1, 2, 3])],
                destinations: [CatalogScenario.transportKey])),
        .examine(ForeignKey(label: "CMS MK 409A", identity: [1])),
        .adoptKey(specification, from: ForeignKey(label: "CMS MK 4099", identity: [])),
        .importWrapped(
            WrappedMasterKey(
                algorithm: .aes256, wrapped: [UInt8](repeating: 3, count: 40), wrapping: .aesKeyWrap,
                wrappingKey: "KEK", checkValue: [1, 2, 3], destinations: [CatalogScenario.transportKey])),
    ]

    private static let vaultRequests: [(name: String, request: VaultRequest)] = [
        ("create", .create), ("generate", .generate(vault, operation: sealed.operation, .aes256)),
        ("package", .package(vault, sealed, destinations: [CatalogScenario.transportKey])),
        ("diversify", .diversify(vault, sealed, .init(method: .an10922, input: [4]), reveals: false)),
        ("verify", .verify(vault, sealed)),
    ]

    static let vault = VaultParameters(
        salt: [UInt8](repeating: 5, count: 32), logCost: 15, blockSize: 8, parallelization: 1,
        check: sealed.value)
    static let sealed = SealedKey(
        operation: CatalogScenario.identifiers[0], algorithm: .aes256,
        value: SealedBytes(
            nonce: [UInt8](repeating: 1, count: 12), ciphertext: [UInt8](repeating: 2, count: 48)))

    static let replies: [(name: String, reply: EndpointReply)] = [
        ("token", .token(token)),
        (
            "objects",
            .objects([
                KeyObject(
                    label: "CMS MK 4099", identity: identity, algorithm: nil, isSensitive: true,
                    isExtractable: false)
            ])
        ),
        ("transport-key", .transportKey(CatalogScenario.transportKey)), ("wrapped", .wrapped(wrapped)),
        ("proof", .proof(CatalogScenario.proof)), ("destroyed", .destroyed(1)),
        ("derived", .derived(derived)),
        ("combined", .combined(CombinedKey(keyCheckValue: "A1B2C3", packages: []))),
        ("made", .made(adopted: false)), ("done", .done),
        (
            "examined",
            .examined(ForeignKeyReport(algorithm: .aes256, keyCheckValue: "A1B2C3", isExtractable: true))
        ), ("vault-created", .vaultCreated(vault)), ("sealed", .sealed(sealed, CatalogScenario.proof)),
    ]
}
