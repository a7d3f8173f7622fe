import ClusterModel
import Failover
import PKCS11
import Testing
import TokenOperations

@testable import TokenHost

// The same number means different things to different vendors, and only some failures show a dead module.

@Suite struct VendorFailureTests {
    private func outage(_ values: [UInt64], vendor: String, since start: HostInstant) throws -> TokenOutage {
        let meaning: FailureMeaning = FailureMeaning(try FailureTable(vendor: vendor))
        var outage: TokenOutage = TokenOutage(since: start, timing: HostTiming())
        for value in values {
            outage.note(EndpointFailure(.returnValue, returnValue: value, detail: ""), meaning)
        }
        return outage
    }

    @Test func onlyARepeatedFailureThatIsNeitherLoadNorACredentialShowsADeadModule() throws {
        let start: HostInstant = .now
        let cases: [(vendor: String, values: [UInt64], isDead: Bool)] = [
            ("standard", [6, 6, 6], true), ("standard", [6, 6], false), ("standard", [6, 5, 6], false),
            ("standard", [0x31, 0x31, 0x31], false), ("aws-cloudhsm", [6, 6, 6], false),
            ("primus", Array(repeating: CKR.Primus.loginFailed, count: 3), false),
        ]
        for (vendor, values, isDead) in cases {
            let outage: TokenOutage = try outage(values, vendor: vendor, since: start)
            #expect(outage.showsDeadModule(at: start.adding(milliseconds: 1_000)) == isDead)
            #expect(!outage.showsDeadModule(at: start))
            #expect(!outage.isOverload(at: start.adding(milliseconds: 60_000)))
        }
    }

    @Test func aBusyAWSHSMShowsNoRestrictionUnlessTheOperatorDisagrees() throws {
        let aws: FailureTable = try FailureTable(vendor: "aws-cloudhsm")
        let overridden: FailureTable = try aws.overridden(by: "CKR_FUNCTION_FAILED = ambiguous")
        #expect(
            [aws, overridden, .standard].map { ModuleFailures($0).isTransient(6) } == [true, false, false])
    }

    @Test func aFullLunaIsNotAPrimusThatForbidsImports() throws {
        let luna: ModuleFailures = ModuleFailures(try FailureTable(vendor: "luna"))
        #expect(luna.portable(0x8000_002A) == CKR.DEVICE_MEMORY)
        #expect([0x8000_1604, 0x8000_002A, CKR.DEVICE_MEMORY].map(luna.isBusy) == [true, false, false])
        #expect(luna.explanation(CKR.Primus.wrongPIN) == nil)
        #expect(ModuleFailures(.primus).portable(0x8000_002A) == CKR.Primus.importDisabled)
    }

    @Test(arguments: FailureTable.vendors) func olderProvidersGetEveryVendorsTable(vendor: String) throws {
        let lines: String = "CKR_FUNCTION_FAILED = gone\n"
        let (name, overrides): (String, String) = FailureTable.forProviders(vendor: vendor, overrides: lines)
        #expect(["primus", "standard"].contains(name))
        #expect(
            try FailureTable(vendor: name, overrides: overrides)
                == FailureTable(vendor: vendor, overrides: lines))
    }
}
