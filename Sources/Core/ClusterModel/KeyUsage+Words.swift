// The names of a master key's uses in the API, approval requests and the audit log.

extension KeyUsage {
    package static let words: [(use: KeyUsage, word: String)] = [
        (.derive, "derive"), (.encrypt, "encrypt"), (.mac, "sign"), (.decrypt, "decrypt"), (.wrap, "wrap"),
        (.unwrap, "unwrap"),
    ]

    /// The names, in a fixed order.
    package var words: [String] { Self.words.filter { contains($0.use) }.map { $0.word } }
}
