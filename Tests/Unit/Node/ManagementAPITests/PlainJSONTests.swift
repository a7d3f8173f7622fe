// What is written by hand has to be what the encoder writes.

import ClusterModel
import Foundation
import ManagementModel
import Testing

@testable import ManagementAPI

@Suite struct PlainJSONTests {
    private func expectTheEncodersBytes(_ value: some Encodable) throws {
        #expect(try JSONResponse.encode(value) == Array(JSONResponse.encodeByParts(value)) + [0x0A])
    }

    @Test func answersAreWrittenAsTheEncoderDoes() throws {
        for holder in ["Ann", "", "Zoë \"Z\" \\ / \u{1}\u{7F}"] {
            var card = CredentialInfo(
                name: CredentialName(type: "staff", serial: "0A"), holder: holder, note: holder,
                status: ["Assigned", "Issued"], masterKey: holder, method: nil, updateNeeded: true,
                update: .init(masterKey: "K", keyHandedOut: false), openAnswers: 3, stuck: false,
                registeredAt: 0, changedAt: 1_800_000_000)
            try expectTheEncodersBytes(card)
            card.key = "aes192"
            try expectTheEncodersBytes(card)
        }
        var result = RegistrationResult(added: 1, present: 0, differing: 2, differingSerials: ["0A", "0B"])
        try expectTheEncodersBytes(result)
        (result.otherKeys, result.revised, result.proven) = (1, 2, 3)
        try expectTheEncodersBytes(result)
        let key = DiversifiedKey(
            master: "K", method: "an10922", bits: 128, key: "00", kcv: "A", kcvGlobalPlatform: "B")
        try expectTheEncodersBytes(key)
        try expectTheEncodersBytes([DiversifiedItem.result(key), .result(key)])
        let problem = ManagementError(.masterKeyUnknown, detail: "No usable master key is labelled 'K'.")
        try expectTheEncodersBytes([DiversifiedItem.result(key), .problem(problem)])
    }
}
