// Clients compare the names in a certificate with the one that they connected to, and addresses as bytes, not as text.

import Glibc

/// A name or an address of a machine, as it stands in a certificate.
package struct HostName: Hashable, Sendable {
    let text: String
    let isAddress: Bool

    /// Reads `10.0.0.1`, `fd00::1` or `hsm1.example.org`; nil for anything else, such as an address with a port.
    package init?(_ text: String) {
        for (family, length) in [(AF_INET, 4), (AF_INET6, 16)] {
            var bytes = [UInt8](repeating: 0, count: length)
            if inet_pton(family, text, &bytes) == 1 {
                (self.text, isAddress) = (text, true)
                return
            }
        }
        let labels = text.split(separator: ".", omittingEmptySubsequences: false)
        let isName = labels.allSatisfy { label in
            (1...63).contains(label.utf8.count) && label.first != "-" && label.last != "-"
                && label.utf8.allSatisfy(Self.isInLabel)
        }
        // A last label of digits makes it a mistyped address.
        guard text.utf8.count <= 253, isName, labels.last?.allSatisfy(\.isNumber) == false else { return nil }
        (self.text, isAddress) = (text.lowercased(), false)
    }

    private static func isInLabel(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"):
            true
        default: false
        }
    }
}
