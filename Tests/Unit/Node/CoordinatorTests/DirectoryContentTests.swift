import ClusterModel
import Testing

@testable import Coordinator

// What a node tells applications of objects and endpoints.

@Suite struct DirectoryContentTests {
    private func mechanism(_ type: UInt64, _ maximum: UInt64 = 32) -> MechanismDescription {
        MechanismDescription(type: type, minimumKeySize: 16, maximumKeySize: maximum, flags: 0x100)
    }

    @Test func aLabelThatIsNoTextIsToldAsItIs() {
        let name = ObjectAttribute(CKA.LABEL, Array("web".utf8))
        let digest = ObjectAttribute(CKA.LABEL, [0x9C, 0x11, 0xFF])
        #expect(DirectoryPublisher.further([name], beyond: DirectoryPublisher.managed).isEmpty)
        #expect(
            DirectoryPublisher.further([digest], beyond: DirectoryPublisher.managed).map { $0.value }
                == [[0x9C, 0x11, 0xFF]])
    }

    @Test func whoHasWhichMechanismIsSaidWhereTokensDiffer() {
        let (both, one) = (mechanism(1), mechanism(2))
        #expect(DirectoryPublisher.offers([[both, one], [both, one]]).isEmpty)
        #expect(DirectoryPublisher.offers([]).isEmpty)
        // One that nobody sees may have any; one out of service has none.
        let offers = DirectoryPublisher.offers([[both, one], [mechanism(1, 64)], nil, []])
        #expect(offers.map { $0.mechanism } == [mechanism(1, 64), one])
        #expect(offers.map { $0.endpoints } == [[0, 1, 2], [0, 2]])
    }
}
