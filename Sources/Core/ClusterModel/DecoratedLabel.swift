// Labels as tokens give them back. Securosys Primus appends `@?!` and a unique number to the label of an object; tools
// pad with spaces, end with a zero byte or keep quotation marks. Two spellings of one label must compare equal.

/// What a label is without what a vendor's module or a tool added.
package enum DecoratedLabel {
    /// The label without a Primus suffix `@?!…`, without quotation marks around it, and without padding.
    package static func plain(_ raw: String) -> String {
        var utf8 = Array(withoutSuffix(raw).utf8)
        while let last = utf8.last, last == 0 || last == UInt8(ascii: " ") || last == UInt8(ascii: "\"") {
            utf8.removeLast()
        }
        if utf8.first == UInt8(ascii: "\"") { utf8.removeFirst() }
        return String(decoding: utf8, as: UTF8.self)
    }

    /// The label as the application has set it: without a Primus suffix, but with any padding.
    package static func withoutSuffix(_ raw: String) -> String {
        let (utf8, mark): ([UInt8], [UInt8]) = (Array(raw.utf8), Array("@?!".utf8))
        guard let start = utf8.indices.first(where: { utf8[$0...].starts(with: mark) }) else { return raw }
        return String(decoding: utf8[..<start], as: UTF8.self)
    }
}
