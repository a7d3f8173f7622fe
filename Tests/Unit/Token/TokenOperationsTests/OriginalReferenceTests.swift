// The label of a reference holds another application's label, which can be any text.

import ClusterModel
import Testing

@testable import TokenOperations

@Suite struct OriginalReferenceTests {
    @Test(arguments: ["", "|", "a|b||", " padded  ", "\"quoted\"", "\u{301}accent", "0123456789abcdef"])
    func anyLabelOfAnOriginalIsReadBack(label: String) {
        for (replica, use) in [("CMS MK 4150", MechanismUse(0x1081, 0x100)), ("HSMCluster key 7", nil)] {
            for identity in [[], [0, 0x7C, 0xFF]] as [[UInt8]] {
                let reference = OriginalReference(
                    replicaLabel: replica, original: ForeignKey(label: label, identity: identity), use: use,
                    probe: "00112233aabbccdd")
                #expect(reference.label.hasPrefix(ObjectLabel.prefix))
                for suffix in ["", "   ", "@?!vendor"] {
                    #expect(OriginalReference(label: reference.label + suffix) == reference)
                }
            }
        }
    }

    @Test func aShortenedLabelNeverKeepsItsProbe() {
        let reference = OriginalReference(
            replicaLabel: "HSMCluster key 7", original: ForeignKey(label: "a|b", identity: [1]), use: nil,
            probe: "00112233aabbccdd")
        for length in 0..<reference.label.count {
            #expect(
                OriginalReference(label: String(reference.label.prefix(length)))?.probe != reference.probe)
        }
    }

    @Test func theIdentifiersOfOtherApplicationsAreNoReferences() {
        for identifier in [[], Array("HSMCR".utf8), Array("key HSMCR".utf8)] {
            #expect(OriginalReference.identity(of: identifier) == nil)
        }
    }
}
