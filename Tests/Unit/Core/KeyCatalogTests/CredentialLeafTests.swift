import ClusterModel
import Testing

@testable import KeyCatalog

// A leaf takes one card by itself, as most registrations need it, to the same bytes as when it is made anew.

@Suite struct CredentialLeafTests {
    private func packed(_ serial: String, _ status: CredentialStatus = .assigned) -> [UInt8] {
        var bytes: [UInt8] = []
        CredentialRecord(
            type: 1, serial: serial, status: status, binding: nil, registeredAt: 1_800_000_000, holder: "Ann"
        ).pack(into: &bytes)
        return bytes
    }

    @Test func oneMoreCardGivesTheLeafOfAllCards() throws {
        let serials = ["10", "20", "2020", "30"]
        let leaf = CredentialLeaf(number: 7, records: serials.map { packed($0)[...] })
        for serial in ["00", "15", "2010", "202020", "2030", "40"] {
            let record = packed(serial, .retired)
            let all = (serials.map { packed($0) } + [record]).sorted {
                CredentialLeaf.key(of: $0[...]).lexicographicallyPrecedes(CredentialLeaf.key(of: $1[...]))
            }
            let larger = try #require(leaf.inserting(record))
            #expect(larger == CredentialLeaf(number: 7, records: all.map { $0[...] }))
            #expect(larger.record(CredentialRecord.key(type: 1, serial: serial)).map(Array.init) == record)
            #expect(leaf.record(CredentialRecord.key(type: 1, serial: serial)) == nil)
        }
    }

    @Test func aKnownCardOrAFullLeafIsNoMatterOfOneMore() {
        let leaf = CredentialLeaf(number: 7, records: [packed("10")[...]])
        #expect(leaf.inserting(packed("10")) == nil)
        var full = leaf
        var number = 1_000
        while let larger = full.inserting(packed("\(number)")) {
            full = larger
            number += 1
        }
        #expect(full.bytes.count - 1 <= CredentialLeaf.longest)
        #expect(full.bytes.count - 1 + packed("1000").count > CredentialLeaf.longest)
    }
}
