import ClusterModel
import Testing

@testable import PKCS11Provider

// Handles of four bytes, as applications on Windows have them.

@Suite struct NarrowHandleTests {
    @Test func everyObjectHasAHandleOfItsOwnForGood() {
        var handles = NarrowHandles()
        let numbers: [UInt64] = [
            1, 4_099, 1 << 30 - 1, 1 << 30, 1 << 31, 1 << 32, 1 << 32 + 1,
            1 << 40, ProviderLimits.firstSessionObject + 1, ProviderLimits.firstSessionObject + 1 << 30,
        ]
        let given = numbers.map { handles.handle(of: $0) }
        #expect(Set(given).count == numbers.count && !given.contains(0))
        #expect(given.map { handles.number(of: $0) } == numbers)
        #expect(numbers.map { handles.handle(of: $0) } == given)
        #expect(given[1] == 4_099)
    }

    @Test func aHandleThatWasNeverGivenIsNobodys() {
        var handles = NarrowHandles()
        _ = handles.handle(of: 1 << 40)
        #expect(handles.number(of: NarrowHandles.firstListed + 1) == 0)
        #expect(handles.number(of: NarrowHandles.sessionBit - 1) == 0)
    }
}
