// Whoever changes, removes, adds or reorders records of the audit is found by adding it up.

import ClusterModel
import ManagementModel
import Testing

@Suite struct AuditChainTests {
    private static let records: [AuditList.Record] = {
        var previous = AuditRecord.origin
        return (1...6).map { number in
            let isSignature = number == 5
            let subject = isSignature ? "4 \(Hex.encode(previous))" : "hsm-\(number)"
            let record = AuditRecord(
                number: UInt64(number), at: 1_795_572_669 + Int64(number),
                actor: isSignature ? "cluster" : "anna",
                action: isSignature ? AuditChain.signingAction : "endpoint.drain", subject: subject,
                outcome: isSignature ? "0102" : "done")
            previous = record.hash(after: previous)
            return AuditList.Record(record, hash: previous)
        }
    }()

    private func fault(_ records: [AuditList.Record]) -> AuditChain.Fault? {
        var chain = AuditChain()
        do throws(AuditChain.Fault) {
            for record in records { try chain.take(record) }
            return nil
        } catch {
            return error
        }
    }

    @Test func whatWasWrittenAddsUp() {
        #expect(fault(Self.records) == nil)
        var chain = AuditChain()
        var signatures: [AuditChain.Signature] = []
        for record in Self.records {
            if let signature = try? chain.take(record) { signatures.append(signature) }
        }
        #expect(chain.last == 6 && chain.count == 6)
        #expect(signatures.map(\.record) == [4] && signatures.first?.message.count == 40)
    }

    @Test(arguments: 0..<6)
    func anyFieldOfAnyRecordThatIsChangedIsFound(_ place: Int) {
        let changes: [(inout AuditList.Record) -> Void] = [
            { $0.number += 1 }, { $0.at = "2026-11-25T02:11:08Z" }, { $0.at = "yesterday" },
            { $0.actor += "x" }, { $0.action += "x" }, { $0.subject += "x" }, { $0.outcome += "x" },
            { $0.hash = String($0.hash.reversed()) },
        ]
        for change in changes {
            var records = Self.records
            change(&records[place])
            #expect(fault(records) != nil)
        }
    }

    /// Somebody who writes a record anew gives it a fitting hash: then the next one does not follow.
    @Test func aRecordThatWasWrittenAnewBreaksTheNext() throws {
        var records = Self.records
        let previous = try #require(Hex.decode(records[1].hash))
        records[2].actor = "bert"
        records[2].hash = try #require(records[2].expectedHash(after: previous))
        #expect(fault(records)?.number == 4)
    }

    @Test func missingDoubleAndExchangedRecordsAreFound() {
        var missing = Self.records
        missing.remove(at: 3)
        #expect(fault(missing) != nil)
        #expect(fault(Self.records + [Self.records[5]]) != nil)
        var exchanged = Self.records
        exchanged.swapAt(2, 3)
        #expect(fault(exchanged) != nil)
        #expect(fault(Array(Self.records.dropFirst())) != nil)
    }

    @Test(arguments: [0, 951_827_696, 1_795_572_669, 4_000_000_000, 253_402_300_799, -1])
    func timesAreReadAsTheyAreWritten(_ seconds: Int64) {
        #expect(Timestamp.seconds(of: Timestamp.text(secondsSince1970: seconds)) == seconds)
    }

    @Test(arguments: [
        "", "2026-11-25", "2026-13-25T02:11:09Z", "2026-02-30T02:11:09Z", "2026-11-25T24:11:09Z",
        "2026-11-25 02:11:09Z", "2026-11-25T02:11:09z", "２026-11-25T02:11:09Z",
    ])
    func otherTextsAreNoTimes(_ text: String) {
        #expect(Timestamp.seconds(of: text) == nil)
    }
}
