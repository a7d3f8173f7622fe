import CSpreadsheet
import Foundation

// Converts a list to UTF-8 chunk by chunk. UTF-8 and UTF-16 are detected; other encodings must be specified.

package enum TextEncoding: String, CaseIterable, Sendable, Codable {
    case utf8 = "utf-8"
    case windows1250 = "windows-1250"
    case windows1251 = "windows-1251"
    case windows1252 = "windows-1252"
    case windows1253 = "windows-1253"
    case windows1254 = "windows-1254"
    case latin1 = "iso-8859-1"
    case latin2 = "iso-8859-2"
    case shiftJIS = "shift-jis"
}

final class TextDecoder {
    /// Marks the position of invalid input, so that the CSV reader can report its line. It never occurs in UTF-8.
    static let invalid: UInt8 = 0xFF

    let encoding: String
    private let input: ListInput
    private let converter: iconv_t
    /// The start of a character that continues in the next chunk.
    private var pending: [UInt8] = []

    init(_ input: ListInput, _ specified: TextEncoding?) throws(ListError) {
        let head = Array(input.head.prefix(3)) + [1, 1]
        let encoding =
            switch (head[0], head[1]) {
            case (0xFF, 0xFE), (1..., 0): "UTF-16LE"
            case (0xFE, 0xFF), (0, 1...): "UTF-16BE"
            case (0xEF, 0xBB) where head[2] == 0xBF: "UTF-8"
            // Windows saves Shift JIS with its own extensions.
            default: specified == .shiftJIS ? "CP932" : (specified ?? .utf8).rawValue.uppercased()
            }
        guard let converter = iconv_open("UTF-8", encoding), Int(bitPattern: converter) != -1 else {
            throw ListError(
                "This system cannot convert \(encoding).", remedy: "Save the list as 'CSV UTF-8'.")
        }
        (self.input, self.encoding, self.converter) = (input, encoding, converter)
    }

    deinit { iconv_close(converter) }

    /// The next bytes; nil at the end.
    func read() throws(ListError) -> [UInt8]? {
        let chunk = try input.read()
        var source = pending + chunk
        pending = []
        guard !chunk.isEmpty else { return source.isEmpty ? nil : [Self.invalid] }
        var output = [UInt8](repeating: 0, count: 3 * source.count)
        var (unread, room) = (source.count, output.count)
        let isInvalid = source.withUnsafeMutableBytes { source in
            output.withUnsafeMutableBytes { output in
                var from = source.baseAddress?.assumingMemoryBound(to: CChar.self)
                var to = output.baseAddress?.assumingMemoryBound(to: CChar.self)
                return iconv(converter, &from, &unread, &to, &room) == -1 && errno != EINVAL
            }
        }
        output.removeLast(room)
        if isInvalid { output.append(Self.invalid) } else { pending = source.suffix(unread) }
        return output
    }
}
