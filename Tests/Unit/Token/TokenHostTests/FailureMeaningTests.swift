import ClusterModel
import Failover
import Testing

@testable import TokenHost
@testable import TokenHostLink

// The token host understands failures by the cluster's one table, as its vendor and its operator change it.

@Suite struct FailureMeaningTests {
    private func failure(_ value: UInt64) -> EndpointFailure {
        EndpointFailure(.returnValue, returnValue: value, detail: "test")
    }

    @Test(arguments: [0xA0, 0xA1, 0xA2, 0xA3, 0xA4, 0x8000_000B, 0x8000_0037] as [UInt64])
    func aRejectedPINIsOneWithoutAnybodySayingWhoseModuleItIs(value: UInt64) {
        #expect(FailureMeaning().isRejectedPIN(failure(value)))
        #expect(!FailureMeaning().isDeviceTrouble(failure(value)))
    }

    @Test func aTokenWithoutAPINMayBeAStaleModule() {
        #expect(!FailureMeaning().isRejectedPIN(failure(0x102)))
        #expect(FailureMeaning().needsFreshModule(failure(0x102)))
    }

    @Test func theOperatorsWordChangesWhatAValueMeans() throws {
        let busy = try FailureTable(vendor: "standard", overrides: "CKR_FUNCTION_FAILED = capacity\n")
        #expect(FailureMeaning().isDeviceTrouble(failure(0x06)))
        #expect(!FailureMeaning(busy).isDeviceTrouble(failure(0x06)))
    }

    @Test func aVendorsWordCounts() throws {
        let primus = FailureMeaning(.primus)
        #expect(primus.isStaleSession(failure(0x8000_000C)))
        #expect(primus.isDeviceTrouble(failure(0x8000_003B)))
        #expect(!primus.isDeviceTrouble(failure(0x8000_0018)))
        #expect(!FailureMeaning().isStaleSession(failure(0x8000_000C)))
    }
}
