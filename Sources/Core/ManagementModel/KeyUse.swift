import ClusterModel

// What a master key may do on its tokens, in the words of people and of JSON.

extension KeyUsage {

    /// What a CMS may diversify by: `derive`, `encrypt` and `sign`. Deriving is always among it, since copies prove
    /// themselves by it. Throws `invalid-request` for another word.
    package init(words: [String]) throws(ManagementError) {
        self = .derive
        for word in words {
            guard
                let known = Self.words.first(where: {
                    $0.word == word && KeyUsage.diversification.contains($0.use)
                })
            else {
                throw .invalid(
                    "'\(word.quotable)' is not a valid use for a master key", "Use derive, encrypt and sign.")
            }
            insert(known.use)
        }
    }
}
