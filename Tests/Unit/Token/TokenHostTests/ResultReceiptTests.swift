import ClusterModel
import OperationWire
import RingLink
import Testing

@testable import TokenHost

// An application can report only what an HSM has really computed.

@Suite struct ResultReceiptTests {
    private let receipts = ResultReceipts(endpoint: EndpointName("hsm-a"))
    private let caller = ApplicationCaller(user: "cms", source: nil)
    private let content = ResultReceipts.Content(
        call: SHA256.hash([1]), result: ResultDigest(of: [2]), key: [3], since: RingClock.now())

    @Test func receiptBecomesOneReport() {
        let receipt = receipts.issue(content)
        for _ in 0..<2 { #expect(receipts.redeem(receipt, isDisputed: true, for: caller) != nil) }
        #expect(receipts.take().map(\.finding) == [.disputed(call: content.call, content.result)])
        #expect(receipts.take().isEmpty)
    }

    @Test(arguments: [0, 4, 5]) func receiptNamesAllMasterKeysOrNone(others: UInt8) throws {
        let keys = (0...others).map { [UInt8](repeating: $0, count: KeyIdentity.byteCount) }
        var content = content
        (content.call, content.key, content.otherMasterKeys) = ([], keys[0], Array(keys.dropFirst()))
        let receipt = receipts.issue(content)
        let read = try #require(receipts.redeem(receipt, isDisputed: false, for: caller))
        #expect(receipt.count <= OperationLimits.receiptBytes)
        #expect(read.otherMasterKeys == (others < 5 ? content.otherMasterKeys : nil))
    }

    @Test func alteredOrForeignReceiptIsRejected() {
        let receipt = receipts.issue(content)
        for index in receipt.indices {
            var altered = receipt
            altered[index] ^= 1
            #expect(receipts.redeem(altered, isDisputed: true, for: caller) == nil)
            #expect(receipts.redeem(Array(receipt[..<index]), isDisputed: true, for: caller) == nil)
        }
        let foreign = ResultReceipts(endpoint: EndpointName("hsm-a")).issue(content)
        #expect(receipts.redeem(foreign, isDisputed: true, for: caller) == nil)
        #expect(receipts.take().isEmpty)
    }

    @Test func oneCallerCannotDisplaceTheReportsOfAnother() {
        var other = content
        for number in 0..<1_000 {
            other.result = ResultDigest(length: number, hash: content.result.hash)
            _ = receipts.redeem(receipts.issue(other), isDisputed: true, for: .init(user: "web", source: nil))
        }
        #expect(receipts.redeem(receipts.issue(content), isDisputed: true, for: caller) != nil)
        let reports = receipts.take()
        #expect(reports.count == 17 && reports.count { $0.caller == caller } == 1)
    }
}
