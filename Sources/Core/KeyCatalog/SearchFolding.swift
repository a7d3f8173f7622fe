// Folds text for searches: letter case and diacritics are removed, so that "muller" matches "Müller". The standard
// library exposes no Unicode decomposition, so the precomposed letters are listed here.

enum SearchFolding {
    /// Each base form with the lowercase letters that fold to it.
    private static let variants: [(base: String, letters: String)] = [
        ("", "‘’"), ("a", "àáâãäåāăąǎǟǡǻȁȃȧḁạảấầẩẫậắằẳẵặ"), ("ae", "ǣǽæ"), ("b", "ḃḅḇ"), ("c", "çćĉċčḉ"),
        ("d", "ďḋḍḏḑḓđð"), ("e", "èéêëēĕėęěȅȇȩḕḗḙḛḝẹẻẽếềểễệ"), ("f", "ḟ"), ("g", "ĝğġģǧǵḡ"),
        ("h", "ĥȟḣḥḧḩḫẖħ"), ("i", "ìíîïĩīĭįǐȉȋḭḯỉịı"), ("j", "ĵǰ"), ("k", "ķǩḱḳḵ"), ("l", "ĺļľḷḹḻḽł"),
        ("m", "ḿṁṃ"), ("n", "ñńņňǹṅṇṉṋ"), ("o", "òóôõöōŏőơǒǫǭǿȍȏȫȭȯȱṍṏṑṓọỏốồổỗộớờởỡợø"), ("oe", "œ"),
        ("p", "ṕṗ"), ("r", "ŕŗřȑȓṙṛṝṟ"), ("s", "śŝşšșṡṣṥṧṩẛ"), ("ss", "ß"), ("t", "ţťțṫṭṯṱẗ"), ("th", "þ"),
        ("u", "ùúûüũūŭůűųưǔǖǘǚǜȕȗṳṵṷṹṻụủứừửữự"), ("v", "ṽṿ"), ("w", "ŵẁẃẅẇẉẘ"), ("x", "ẋẍ"),
        ("y", "ýÿŷȳẏẙỳỵỷỹ"), ("z", "źżžẑẓẕ"), ("ʒ", "ǯ"), ("α", "ά"), ("ε", "έ"), ("η", "ή"), ("ι", "ΐίϊ"),
        ("ο", "ό"), ("σ", "ς"), ("υ", "ΰϋύ"), ("ω", "ώ"), ("е", "ё"),
    ]

    /// For each scalar up to the quotation marks, its folded UTF-8 bytes, the first in the lowest bits.
    static let table: [UInt32] = {
        var bases: [Unicode.Scalar: String] = [:]
        for (base, letters) in variants {
            for letter in letters.unicodeScalars { bases[letter] = base }
        }
        return (0..<0x2020 as Range<UInt32>).map { value in
            let isCombiningMark = (0x300..<0x370).contains(value)
            guard !isCombiningMark,
                let lower = Unicode.Scalar(value)?.properties.lowercaseMapping.unicodeScalars.first
            else { return 0 }
            return (bases[lower] ?? String(lower)).utf8.reversed().reduce(0) { $0 << 8 | UInt32($1) }
        }
    }()

    static func folded(_ text: String) -> [UInt8] {
        Array(text.utf8).withUnsafeBufferPointer { bytes in
            Array(unsafeUninitializedCapacity: 2 * bytes.count) { output, count in
                count = fold(bytes, into: output, table)
            }
        }
    }

    /// Folds valid UTF-8 into `output`, which must be twice as long, and returns the length of the result.
    @inline(__always)
    static func fold(
        _ text: UnsafeBufferPointer<UInt8>, into output: UnsafeMutableBufferPointer<UInt8>, _ table: [UInt32]
    ) -> Int {
        var (read, written) = (0, 0)
        while read < text.count {
            let byte = text[read]
            if byte >= 0xC0, byte < 0xF0 {
                let second = Int(byte & 0x1F) << 6 | Int(text[read + 1] & 0x3F)
                let scalar = byte < 0xE0 ? second : second << 6 | Int(text[read + 2] & 0x3F)
                if scalar < table.count {
                    var folded = table[scalar]
                    while folded != 0 {
                        output[written] = UInt8(truncatingIfNeeded: folded)
                        written += 1
                        folded >>= 8
                    }
                    read += byte < 0xE0 ? 2 : 3
                    continue
                }
            }
            output[written] = byte &- 0x41 < 26 ? byte | 0x20 : byte
            // Apostrophes are dropped.
            if byte != 0x27 { written &+= 1 }
            read &+= 1
        }
        return written
    }
}
