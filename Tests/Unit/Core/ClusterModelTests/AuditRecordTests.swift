// One record of the audit and its hash: what is packed is read back, and every field counts.

import ClusterModel
import Testing

@Suite struct AuditRecordTests {
    static let sample = AuditRecord(
        number: 7, at: 1_795_572_669, actor: "anna", action: "endpoint.remove", subject: "hsm-a",
        outcome: "done")

    @Test func whatIsPackedIsReadBack() {
        let sample = Self.sample
        #expect(AuditRecord(number: 7, packed: sample.packed) == sample)
        #expect(AuditRecord(number: 7, packed: sample.packed + [0]) == nil)
        #expect(AuditRecord(number: 7, packed: sample.packed.dropLast()) == nil)
    }

    @Test func longTextsAreCutBetweenCharacters() {
        var record = Self.sample
        record.subject = "x" + String(repeating: "é", count: 200)
        let read = AuditRecord(number: 7, packed: record.packed)
        #expect(read?.subject == "x" + String(repeating: "é", count: 127))
    }

    @Test func everyFieldChangesTheHash() {
        let previous = AuditRecord.origin
        var variants = [Self.sample]
        for change: (inout AuditRecord) -> Void in [
            { $0.number += 1 }, { $0.at += 1 }, { $0.actor += "x" }, { $0.action += "x" },
            { $0.subject += "x" }, { $0.outcome += "x" },
            // The same letters, divided otherwise.
            {
                $0.actor = "ann"
                $0.action = "aendpoint.remove"
            },
        ] {
            var variant = Self.sample
            change(&variant)
            variants.append(variant)
        }
        var hashes = Set(variants.map { $0.hash(after: previous) })
        hashes.insert(Self.sample.hash(after: [UInt8](repeating: 1, count: 32)))
        #expect(hashes.count == variants.count + 1)
    }

    /// The vectors of FIPS 180-4's examples, and lengths around a block.
    @Test func sha256IsSHA256() {
        func text(_ input: String) -> String { Hex.encode(SHA256.hash(Array(input.utf8))) }
        #expect(text("") == "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855")
        #expect(text("abc") == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")
        #expect(
            text("abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq")
                == "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1")
        #expect(
            text(String(repeating: "a", count: 1_000))
                == "41edece42d63e8d9bf515a9ba6932e1c20cbc9f5a5d134645adb5db1b9737ea3")
    }
}
