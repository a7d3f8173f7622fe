import ClusterModel
import OperationWire
import Testing

// Each row gives a key, a role and the expected reason. Rows that break several rules fix which error is reported.

@Suite struct KeyRulesTests {
    private typealias Row = (KeyRules, KeyRole, KeyDenial?)

    private let user: KeyCaller = .client(partition: Partition.defaultSlot, mayUseMasterKeys: true)
    private let sign: KeyRole = .key(permission: CKA.SIGN, mechanism: CKM.AES_CMAC)
    private let verify: KeyRole = .key(permission: CKA.VERIFY, mechanism: CKM.AES_CMAC)
    private let diversify: KeyRole = .diversification(.an10922, .aes128)

    private func key(
        _ kind: KeyRules.Kind, _ flags: UInt64..., state: KeyState = .active, only mechanisms: [UInt64] = []
    ) -> KeyRules {
        let list = ObjectAttribute(
            CKA.ALLOWED_MECHANISMS, mechanisms.flatMap { ObjectAttribute(0, number: $0).value })
        return KeyRules(kind, flags.map { ObjectAttribute($0, true) } + [list], state: state)
    }

    private func check(_ caller: KeyCaller, _ rows: [Row]) {
        for (rules, role, expected) in rows {
            #expect(rules.denial(of: role, by: caller) == expected, "\(role) with \(rules)")
        }
    }

    @Test func clientsAreHeldToPartitionStateUsesAndMechanisms() {
        let xor = KeyRole.key(permission: CKA.DERIVE, mechanism: CKM.XOR_BASE_AND_DATA)
        let safe = KeyRole.key(permission: CKA.DERIVE, mechanism: CKM.AES_ECB_ENCRYPT_DATA)
        let derived = KeyRole.sessionKeySource(use: CKA.SIGN, isUnwrappingKey: false)
        let unwrapped = KeyRole.sessionKeySource(use: CKA.SIGN, isUnwrappingKey: true)
        var exempt = key(.master, CKA.DERIVE)
        exempt.allowedDerivations = [CKM.XOR_BASE_AND_DATA]
        let rows: [Row] = [
            (key(.application, CKA.SIGN), sign, nil),
            (key(.application, CKA.VERIFY, only: [CKM.AES_ECB]), sign, .missingUse(CKA.SIGN)),
            (key(.application, CKA.SIGN, only: [CKM.AES_ECB]), sign, .mechanismNotAllowed),
            (key(.application, CKA.SIGN, only: [CKM.AES_ECB, CKM.AES_CMAC]), sign, nil),
            (key(.application, CKA.SIGN, state: .deactivated), sign, .state(.deactivated)),
            (key(.application, state: .suspended), sign, .state(.suspended)),
            (key(.application, CKA.VERIFY, state: .compromised), verify, nil),
            (key(.master, CKA.VERIFY, state: .compromised), verify, .state(.compromised)),
            (key(.master, CKA.DERIVE), safe, nil),
            (key(.master, CKA.DERIVE, only: [CKM.AES_ECB]), xor, .unsafeDerivation),
            (exempt, xor, nil),
            (key(.application), .inspected(revealsKey: true), nil),
            (KeyRules(.application, [], partition: 7), .inspected(revealsKey: false), .otherPartition),
            (key(.reserved), .inspected(revealsKey: false), .reserved),
            (key(.application), .copied, nil),
            (KeyRules(.application, [ObjectAttribute(CKA.COPYABLE, false)]), .copied, .notCopyable),
            (key(.application), .wrapped, .notExtractable),
            (key(.application, CKA.EXTRACTABLE), .wrapped, nil),
            (key(.application, CKA.EXTRACTABLE), .parameter, .usedAsParameter),
            (key(.application, CKA.EXTRACTABLE), .digested, .digested),
            (key(.application), .modified, .changed),
            (key(.application), .offered, .changed),
            (key(.application, state: .deactivated), derived, .state(.deactivated)),
            (key(.application, state: .deactivated), unwrapped, nil),
            (key(.application, CKA.DERIVE), diversify, .requiresKind(.master)),
            (key(.factory, CKA.DERIVE, state: .suspended), diversify, .reserved),
            (key(.master, CKA.DERIVE, state: .deactivated), diversify, .state(.deactivated)),
            (key(.factory), .cardKey, .reserved),
            (key(.master), .cardKey, .requiresKind(.factory)),
            (key(.audit), .auditSignature, .reserved),
            (key(.application, CKA.SIGN), .auditSignature, .requiresKind(.audit)),
        ]
        check(user, rows)
    }

    @Test func aRestrictedClientOnlyVerifiesWithMasterKeys() {
        let rows: [Row] = [
            (key(.application, CKA.SIGN), sign, nil),
            (key(.master, CKA.VERIFY), verify, nil),
            (key(.master, CKA.SIGN), sign, .masterKeyRestricted),
            (key(.master, CKA.SIGN, state: .suspended), sign, .state(.suspended)),
            (key(.master, CKA.DERIVE), diversify, .masterKeyRestricted),
            (key(.master), .sessionKeySource(use: CKA.SIGN, isUnwrappingKey: true), .masterKeyRestricted),
            (key(.master), .sessionKeySource(use: CKA.VERIFY, isUnwrappingKey: true), nil),
        ]
        check(.client(partition: Partition.defaultSlot, mayUseMasterKeys: false), rows)
    }

    @Test func theClusterUsesEachKindOfKeyOnlyForItsPurpose() {
        let rows: [Row] = [
            (key(.audit), .auditSignature, nil),
            (key(.application, CKA.SIGN), .auditSignature, .requiresKind(.audit)),
            (key(.factory), .cardKey, nil),
            (key(.master, CKA.ENCRYPT), .cardKey, .requiresKind(.factory)),
            (key(.master, CKA.DERIVE, state: .compromised), diversify, nil),
            (key(.factory, CKA.DERIVE), diversify, nil),
            (key(.application, CKA.DERIVE), diversify, .requiresKind(.master)),
            (key(.reserved, CKA.DERIVE), diversify, .requiresKind(.master)),
        ]
        check(.cluster, rows)
    }

    @Test func everyCallerIsHeldToTheRulesOfAWrappingKey() {
        let unwrap = KeyRole.masterKeyImport(.aesKeyWrap)
        let restricted = key(.application, CKA.UNWRAP, only: [CKM.AES_KEY_WRAP])
        let rows: [Row] = [
            (restricted, unwrap, nil),
            (restricted, .masterKeyImport(.aesKeyWrapWithPadding), .mechanismNotAllowed),
            (key(.application, CKA.UNWRAP, only: [CKM.RSA_PKCS_OAEP]), .masterKeyImport(.rsaOAEP), nil),
            (key(.factory, CKA.UNWRAP), unwrap, .reserved),
            (KeyRules(.application, [], partition: 7), unwrap, .otherPartition),
            (KeyRules(.application, [], isUsable: false), unwrap, .notActivated),
            (KeyRules(.application, [], state: .destroyed, isUsable: false), unwrap, .state(.destroyed)),
            (key(.application, state: .suspended), unwrap, .missingUse(CKA.UNWRAP)),
            (key(.application, CKA.UNWRAP, CKA.storedAlwaysAuthenticate), unwrap, .alwaysAuthenticate),
            (key(.application, CKA.UNWRAP, CKA.UNWRAP_TEMPLATE), unwrap, .unwrapTemplate),
            (key(.application, CKA.UNWRAP, state: .suspended), unwrap, .state(.suspended)),
            (key(.application, CKA.UNWRAP, state: .deactivated), unwrap, nil),
        ]
        for caller in [user, .cluster] { check(caller, rows) }
    }

    @Test func aMethodNeedsAUseAndAMechanismThatCanComputeIt() {
        let all = DiversificationMethod.allCases
        let macs: [DiversificationMethod] = [.an10922, .sp800108CMAC, .kdf3]
        let rows: [(KeyRules, [DiversificationMethod], KeyDenial?)] = [
            (key(.master, CKA.DERIVE), all, nil),
            (key(.master, CKA.ENCRYPT, only: [CKM.AES_CBC]), all, nil),
            (key(.master, CKA.SIGN), macs, .missingUse(CKA.DERIVE)),
            (key(.master, CKA.DECRYPT), [], .missingUse(CKA.DERIVE)),
            (key(.master, CKA.DERIVE, only: [CKM.AES_CMAC]), macs, .mechanismNotAllowed),
            (key(.master, CKA.DERIVE, only: [CKM.DES3_ECB, CKM.DES3_CMAC]), [], .mechanismNotAllowed),
            (
                key(.master, CKA.DERIVE, only: [CKM.SP800_108_COUNTER_KDF]), [.sp800108CMAC, .kdf3],
                .mechanismNotAllowed
            ),
        ]
        for (rules, allowed, denial) in rows {
            for caller in [user, .cluster] {
                check(
                    caller,
                    all.map { (rules, .diversification($0, .aes128), allowed.contains($0) ? nil : denial) })
            }
        }
    }
}
