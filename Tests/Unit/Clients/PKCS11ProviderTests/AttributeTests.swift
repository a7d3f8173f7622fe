import CCryptoki
import ClusterModel
import OperationWire
import Testing

@testable import PKCS11Provider

// Attributes are bytes: what was set is read and found again, whatever it is.

extension ProviderTests {
    @Suite(.serialized) struct Attributes {
        /// What SoftHSM lets change: CKA_LABEL; of keys CKA_ID; of public keys CKA_SUBJECT.
        private static let changeable: [UInt64: [UInt64]] = [
            0: [0x003], 2: [0x003, 0x102, 0x101], 4: [0x003, 0x102],
        ]

        private static func objects() -> [[WireAttribute]] {
            let data = [WireAttribute(0, bytes: ulongBytes(0)), WireAttribute(0x011, bytes: [1])]
            let key = [
                WireAttribute(0, bytes: ulongBytes(4)), WireAttribute(0x100, bytes: ulongBytes(0x1F)),
                WireAttribute(0x011, bytes: Array(0..<16)), WireAttribute(0x104, bytes: [1]),
            ]
            let publicKey = [
                WireAttribute(0, bytes: ulongBytes(2)), WireAttribute(0x100, bytes: ulongBytes(0)),
                WireAttribute(0x120, bytes: [UInt8](repeating: 0xC1, count: 128)),
                WireAttribute(0x122, bytes: [1, 0, 1]),
            ]
            return [data, key, publicKey]
        }

        @Test(arguments: 1...3) func whatIsSetIsReadAndFound(seed: UInt64) throws {
            let application = try Application()
            var random = SeededGenerator(seed: seed)
            for template in Self.objects() {
                var handle: CK_OBJECT_HANDLE = 0
                try application.check(
                    withTemplate(template) { cCreateObject(application.session, $0, $1, &handle) })
                for type in Self.changeable[template.number(CKA_CLASS) ?? 0] ?? [] {
                    for length in [0, 1, 9, 200] {
                        let value = (0..<length).map { _ in UInt8.random(in: 0...255, using: &random) }
                        let change = [WireAttribute(type, bytes: value)]
                        let before = try application.value(handle, CK_ATTRIBUTE_TYPE(type))
                        try application.check(
                            withTemplate(change) { cSetAttributeValue(application.session, handle, $0, $1) })
                        #expect(try application.value(handle, CK_ATTRIBUTE_TYPE(type)) == value)
                        #expect(try application.find(change).contains(handle))
                        guard before != value else { continue }
                        #expect(try !application.find([WireAttribute(type, bytes: before)]).contains(handle))
                    }
                }
                try application.check(cDestroyObject(application.session, handle))
            }
        }

        /// A directory has labels as text; one that is none goes with the other attributes.
        @Test func aLabelThatIsNoTextIsReadAndFound() throws {
            let application = try Application()
            let label: [UInt8] = [0x53, 0xFC, 0, 0xFF]
            application.network.change { directory in
                directory.keys[0].label = String(decoding: label, as: UTF8.self)
                directory.keys[0].attributes.append(.init(type: 3, value: label))
            }
            #expect(try application.value(1, 3) == label)
            #expect(try application.find([WireAttribute(3, bytes: label)]) == [1])
        }
    }
}
