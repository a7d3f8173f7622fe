// How the API, the command line and the audit log write the number of a vendor mechanism.

extension VendorMechanism {
    /// Such as `0x80000A02`. Catalog rows have this key, so the form must not change.
    package static func text(of type: UInt64) -> String { "0x" + String(type, radix: 16, uppercase: true) }

    /// Nil unless the text is `0x` and eight hexadecimal digits in the vendors' range.
    package static func number(_ text: String) -> UInt64? {
        guard text.utf8.count == 10, text.hasPrefix("0x"), let type = UInt64(text.dropFirst(2), radix: 16),
            numbers.contains(type)
        else { return nil }
        return type
    }
}
