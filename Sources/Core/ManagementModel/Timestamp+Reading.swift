import ClusterModel

// The way back from the text that `Timestamp.text` makes, for who checks the audit.

extension Timestamp {
    /// The seconds since 1970 of a text such as `2026-11-25T02:11:09Z`; nil for every other way to write a time.
    package static func seconds(of text: String) -> Int64? {
        let bytes = Array(text.utf8)
        guard bytes.count == 20 else { return nil }
        func number(_ range: Range<Int>) -> Int64? {
            var value: Int64 = 0
            for byte in bytes[range] {
                guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) else { return nil }
                value = value * 10 + Int64(byte - UInt8(ascii: "0"))
            }
            return value
        }
        guard let year = number(0..<4), let month = number(5..<7), let day = number(8..<10),
            let hour = number(11..<13), let minute = number(14..<16), let second = number(17..<19)
        else { return nil }
        // Days since 0000-03-01, as in `text`, the other way round.
        let marchYear = month > 2 ? year : year - 1
        let marchMonth = month > 2 ? month - 3 : month + 9
        let era = (marchYear + 400) / 400 - 1
        let yearOfEra = marchYear - era * 400
        let dayOfEra =
            yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + (153 * marchMonth + 2) / 5 + day - 1
        let seconds =
            (era * 146_097 + dayOfEra - 719_468) * 86_400 + hour * 3_600 + minute * 60 + second
        // Whatever is no date, or written otherwise, comes back as another text.
        return self.text(secondsSince1970: seconds) == text ? seconds : nil
    }
}
