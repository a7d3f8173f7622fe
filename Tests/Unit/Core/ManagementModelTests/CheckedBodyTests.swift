// Nodes compare repeated and approved requests by their JSON, so each body must keep its released form.

import ClusterModel
import Foundation
import ManagementModel
import Testing

private func decoded<Body: Decodable>(_ type: Body.Type, _ json: String) throws -> Body {
    try JSONDecoder().decode(Strict<Body>.self, from: Data(json.utf8)).body
}

private func encoded(_ body: some Encodable) throws -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    return String(decoding: try encoder.encode(body), as: UTF8.self)
}

@Suite struct CheckedBodyTests {
    struct Sample: Sendable {
        let json: String
        let reencode: @Sendable (String) throws -> String

        init<Body: CheckedBody>(_: Body.Type, _ json: String) {
            self.json = json
            reencode = { try encoded(decoded(Body.self, $0)) }
        }
    }

    static let samples: [Sample] = [
        Sample(CreateKeyStore.self, #"{"kind":"software","name":"a b","use":["derive","sign"]}"#),
        Sample(CreateKeyStore.self, #"{"minimumReplicas":2,"name":"a"}"#),
        Sample(
            GenerateMasterKey.self,
            #"{"algorithm":"aes256","comment":"c","kind":"hsm","use":["derive","encrypt"]}"#),
        Sample(GenerateMasterKey.self, #"{"algorithm":"des-ede3"}"#),
        Sample(
            ImportMasterKey.self,
            #"{"algorithm":"des-ede2","checkValue":"c6a13b","comment":"c","components":[{"checkValue":"c6a13b","value":"000102030405060708090a0b0c0d0e0f"}],"supplier":"s","use":["derive"]}"#
        ),
        Sample(
            ImportWrappedKey.self,
            #"{"algorithm":"aes192","checkValue":"c6a13b","comment":"c","endpoint":"a","supplier":"s","use":["derive"],"wrapped":"000102030405060708090a0b0c0d0e0f","wrapping":"aes-kw","wrappingKey":"k"}"#
        ),
        Sample(
            AdoptMasterKey.self,
            #"{"algorithm":"aes128","checkValue":"C6A13B","comment":"c","endpoint":"a","id":"01","label":"l","use":["derive"]}"#
        ),
        Sample(
            StartCeremony.self,
            #"{"algorithm":"AES-256","checkValue":"C6A13B","comment":"","custodians":["a","b"],"supplier":"s","use":["derive"]}"#
        ),
        Sample(EnterComponent.self, #"{"checkValue":"c6a13b","value":"0001"}"#),
        Sample(DecideNumbering.self, #"{"numbering":"hexadecimal"}"#),
        Sample(
            VerifiedBackup.self,
            #"{"cluster":"production","createdAt":"2026-01-01T00:00:00Z","damagedCopies":[],"failedKeys":0,"#
                + #""fingerprint":"000102030405060708090a0b0c0d0e0f","verifiedAt":"2026-01-02T00:00:00Z"}"#),
        Sample(ReserveLabels.self, #"{"highestLabel":"CMS MK 4110"}"#),
        Sample(CommentMasterKey.self, #"{"comment":"","label":"l"}"#),
        Sample(NamedKeyStore.self, #"{"name":"a"}"#),
        Sample(NamedMasterKey.self, #"{"label":"l"}"#),
        Sample(ChangePassphrase.self, #"{"abandon":true,"force":true,"name":"a"}"#),
        Sample(
            DiversifyKey.self,
            #"{"bits":128,"input":"01","keyType":"des","master":"m","method":"kdf3","parity":"odd","purpose":"mac","reveal":true}"#
        ),
        Sample(DiversifyKey.self, #"{"input":"01","keyVersion":255,"master":"m","method":"an10922"}"#),
        Sample(SignData.self, #"{"data":"01","key":"k","mechanism":"ECDSA"}"#),
        Sample(VerifySignature.self, #"{"data":"01","key":"k","mechanism":"ECDSA","signature":"02"}"#),
        Sample(RandomBytes.self, #"{"bytes":1}"#),
        Sample(
            DefineCredentialType.self,
            #"{"factoryKey":"zero","family":"piv","key":"aes128","method":"emv","name":"t","replace":true,"serials":"text"}"#
        ),
        Sample(SetDiversification.self, #"{"masterKey":"m","method":"emv"}"#),
        Sample(ChangeCardKey.self, #"{"key":"aes128"}"#),
        Sample(CardAlgorithm.self, #"{"key":"aes128","supportsAES":false}"#),
        Sample(SetReaderSerials.self, #"{"serials":"decimal"}"#),
        Sample(
            RegisterCredentials.self,
            #"{"algorithm":"aes128","check":true,"credentials":[{"holder":"h","note":"n","serial":"01"}],"importID":"1f","key":"factory","revise":"key","status":["Assigned"],"type":"t"}"#
        ),
        Sample(ChangeCredential.self, #"{"add":["Assigned"],"holder":"h","note":"n","remove":[]}"#),
        Sample(CardChallenge.self, #"{"challenge":"01","manual":true,"triesLeft":3}"#),
        Sample(CardOutcome.self, #"{"accepted":true,"attempt":1,"keyTaken":false,"proof":"01"}"#),
        Sample(NewKeyRequest.self, #"{"attempt":1}"#),
        Sample(TryAgain.self, #"{"triesLeft":3}"#),
        Sample(IssueTicket.self, #"{"seconds":60}"#),
        Sample(StartCampaign.self, #"{"type":"t"}"#),
        Sample(
            AddEndpoint.self,
            #"{"environment":{"A":"b"},"module":"/m.so","name":"a","nodes":[1],"pin":{"file":"/p"},"priority":1,"sessions":4,"site":"s","token":"pkcs11:token=a","vendor":"softhsm","weight":2}"#
        ),
        Sample(
            TryEndpoint.self,
            #"{"module":"/m.so","name":"a","pin":{"credential":"p"},"pinCorrected":false,"priority":0,"qualify":true,"token":"pkcs11:token=a","weight":1}"#
        ),
        Sample(RemoveEndpoint.self, #"{"force":false}"#),
        Sample(ShareEndpoint.self, #"{"store":"s","with":[]}"#),
        Sample(
            AdoptObject.self,
            #"{"allowSameName":true,"allowSingleReplica":false,"id":"01","label":"l","type":"secret-key"}"#),
        Sample(
            AdoptObject.self,
            #"{"allowSingleReplica":true,"dryRun":true,"id":"","label":"l","partition":"p","type":"data"}"#),
        Sample(BeginAdoption.self, #"{"allowSingleReplica":true,"partition":"p"}"#),
        Sample(BeginHandOver.self, #"{"ignore":["token-only"],"partition":"p"}"#),
        Sample(HandOverObject.self, #"{"id":"01","label":"l","type":"secret-key"}"#),
        Sample(ScanModule.self, #"{"environment":{},"module":"/m.so"}"#),
        Sample(AddNode.self, #"{"address":"a:1","api":"https://a:2","id":4}"#),
        Sample(TransferLeadership.self, #"{"to":2}"#),
        Sample(MigrateControlPlane.self, #"{"to":"etcd"}"#),
        Sample(CreateAccount.self, #"{"name":"a","roles":["administrator"]}"#),
        Sample(ChangeAccount.self, #"{"roles":["administrator"]}"#),
        Sample(IssueToken.self, #"{"comment":"c","seconds":60}"#),
        Sample(Enrol.self, #"{"name":"a","token":"t"}"#),
        Sample(
            AccessPolicy.self,
            #"{"approvals":["generate"],"approvers":{"administrator":2},"requiredApprovals":2}"#),
        Sample(RevokeCertificate.self, #"{"holder":"node 1","serial":"0a00"}"#),
        Sample(ChangeKeyState.self, #"{"action":"activate","force":true,"key":"k","reason":"r"}"#),
        Sample(RecoverKeys.self, #"{"check":true,"fromCluster":"c"}"#),
        Sample(AddRecoveryKey.self, #"{"modulus":"01","name":"a"}"#),
        Sample(RemoveRecoveryKey.self, #"{"force":true,"name":"a"}"#),
        Sample(EndpointSelection.self, #"{"endpoints":["a"]}"#),
        Sample(
            ChangeLifecyclePolicy.self,
            #"{"deletedKeyLimit":1,"deletionDelaySeconds":2,"rotationPeriodSeconds":3}"#),
        Sample(RestoreKey.self, #"{"copies":{},"record":"01"}"#),
    ]

    @Test(arguments: samples)
    func bodyKeepsItsJSON(sample: Sample) throws {
        #expect(try sample.reencode(sample.json) == sample.json)
    }

    @Test(arguments: samples)
    func unknownMemberIsRejectedInEveryBody(sample: Sample) {
        let error = #expect(throws: ManagementError.self) {
            try sample.reencode(#"{"extra":1,"# + sample.json.dropFirst())
        }
        #expect(error?.detail.contains("unknown field 'extra'") == true)
    }

    @Test func absentAndNullMembersTakeTheirDefaults() throws {
        #expect(try decoded(IssueToken.self, #"{"comment":null}"#) == IssueToken())
        #expect(try decoded(CreateKeyStore.self, #"{"name":"a","kind":null}"#) == CreateKeyStore(name: "a"))
        let type = try decoded(DefineCredentialType.self, #"{"name":"t","family":"PIV"}"#)
        #expect(type.key == .tripleDES && type.factoryKey == .counting && type.method == .sp800108CMAC)
        #expect(try encoded(CreateKeyStore(name: "a")) == #"{"name":"a"}"#)
    }

    @Test func nestedObjectsRejectUnknownMembers() {
        #expect(throws: ManagementError.self) {
            try decoded(
                RegisterCredentials.self, #"{"type":"t","credentials":[{"serial":"01","holdr":"h"}]}"#)
        }
    }

    @Test func elementsOfAListAreValidated() throws {
        #expect(try decoded([RandomBytes].self, #"[{"bytes":1}]"#) == [RandomBytes(bytes: 1)])
        #expect(throws: ManagementError.self) { try decoded([RandomBytes].self, #"[{"bytes":0}]"#) }
    }
}
