import Testing

@testable import Failover

// The classification as people read it.

@Suite struct ExplanationTests {
    @Test(
        arguments: [
            ("0x31", 0x31), ("49", 0x31), ("CKR_DEVICE_MEMORY", 0x31), ("device_memory", 0x31),
            ("0x80000018", 0x8000_0018),
        ] as [(String, UInt)])
    func aValueIsUnderstoodAsPeopleWriteIt(text: String, value: UInt) {
        #expect(FailureTable.value(text) == value)
    }

    @Test(arguments: ["", "0x", "-1", "CKR_", "nonsense", "0x1G", "99999999999999999999999"])
    func whatIsNoValueIsNotTakenForOne(text: String) {
        #expect(FailureTable.value(text) == nil)
    }

    @Test func rowsAreInOrderAndSayWhereTheyComeFrom() throws {
        let table = try FailureTable(vendor: "primus", overrides: "CKR_FUNCTION_FAILED = capacity\n")
        let rows = table.rows
        #expect(rows.map(\.returnValue) == rows.map(\.returnValue).sorted())
        #expect(Set(rows.map(\.returnValue)).count == rows.count)
        let failed = try #require(rows.first { $0.returnValue == 6 })
        #expect(failed.isOverride && failed.failureClass == .capacity && failed.name == "CKR_FUNCTION_FAILED")
        #expect(table.row(of: 0x8000_0018)?.failureClass == .capacity)
        #expect(table.row(of: 0x8000_7777)?.failureClass == .ambiguous)
        #expect(table.row(of: 0) == nil)
        let empty = Set(FailureClass.allCases.flatMap { [$0.meaning, $0.consequence] }).contains("")
        #expect(!empty)
    }

    @Test func overridesOnTopWin() throws {
        let table = try FailureTable(vendor: "standard", overrides: "0x80000099 = capacity\n")
        #expect(try table.overridden(by: "0x80000099 = gone\n").row(of: 0x8000_0099)?.failureClass == .gone)
        #expect(throws: FailureTableError.self) { try table.overridden(by: "CKR_PIN_LOCKED = gone\n") }
    }
}
