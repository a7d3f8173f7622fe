// Locates the public key in a certificate or a SubjectPublicKeyInfo (RFC 5280), of any algorithm. It verifies nothing.

package struct SubjectPublicKey: Sendable {
    /// The whole SubjectPublicKeyInfo.
    package let der: [UInt8]
    private let value: [UInt8]

    package init?(der: [UInt8]) {
        let fields = Element(der[...])?.children ?? []
        guard fields.map(\.tag) == [0x30, 3] else { return nil }
        self.der = der
        // The first byte of a BIT STRING counts its unused bits.
        value = Array(fields[1].content.dropFirst())
    }

    package init?(certificate: [UInt8]) {
        let fields = Element(certificate[...])?.children.first?.children ?? []
        // The key follows the optional version, the serial number, algorithm, issuer, validity and subject.
        guard let key = fields.dropFirst(fields.first?.tag == 0xA0 ? 6 : 5).first else { return nil }
        self.init(der: Array(key.encoding))
    }

    /// Ignores the algorithm identifier, of which a key can have several (RSA and RSASSA-PSS), and point compression.
    package func isSameKey(as other: SubjectPublicKey) -> Bool {
        value == other.value || compressedPoint == other.value || other.compressedPoint == value
    }

    private var compressedPoint: [UInt8]? {
        guard value.first == 4, let last = value.last else { return nil }
        let form: UInt8 = 2 + (last & 1)
        return [form] + value.dropFirst().prefix(value.count / 2)
    }

    private struct Element {
        let tag: UInt8
        let content: ArraySlice<UInt8>
        let encoding: ArraySlice<UInt8>

        /// Reads the DER element at the start of the bytes.
        init?(_ bytes: ArraySlice<UInt8>) {
            var rest = bytes
            guard let tag = rest.popFirst(), let first = rest.popFirst() else { return nil }
            var length = Int(first)
            if first >= 0x80 {
                let digits = length - 0x80
                guard (1...3).contains(digits), digits <= rest.count else { return nil }
                length = rest.prefix(digits).reduce(0) { $0 * 256 + Int($1) }
                rest = rest.dropFirst(digits)
            }
            guard length <= rest.count else { return nil }
            self.tag = tag
            content = rest.prefix(length)
            encoding = bytes.dropLast(rest.count - length)
        }

        var children: [Element] {
            var found: [Element] = []
            var rest = content
            while let next = Element(rest) {
                found.append(next)
                rest = rest.dropFirst(next.encoding.count)
            }
            return found
        }
    }
}
