import Testing

@testable import ClusterModel

// Text as people's editors save it is what they meant; what is no text is refused with its place.

@Suite struct PlainTextTests {
    private static func utf16(_ text: String, isBigEndian: Bool, mark: Bool = true) -> [UInt8] {
        ((mark ? [0xFEFF] : []) + Array(text.utf16)).flatMap { unit in
            let (high, low) = (UInt8(unit >> 8), UInt8(truncatingIfNeeded: unit))
            return isBigEndian ? [high, low] : [low, high]
        }
    }

    @Test(arguments: ["", "1234", "a\nb\n", "Müller, €, 你好, 𝄞\n", "1"])
    func oneTextIsReadAlikeHoweverItWasSaved(text: String) throws {
        let windows = text.replacing("\n", with: "\r\n")
        #expect(try PlainText.string(Array(text.utf8)) == text)
        for form in [text, windows, text.replacing("\n", with: "\r")] {
            #expect(try PlainText.string([0xEF, 0xBB, 0xBF] + Array(form.utf8)) == text)
            #expect(try PlainText.string(Self.utf16(form, isBigEndian: false)) == text)
            #expect(try PlainText.string(Self.utf16(form, isBigEndian: true)) == text)
        }
    }

    @Test(arguments: [false, true]) func utf16WithoutAMarkIsToldByItsZeros(isBigEndian: Bool) throws {
        let bytes = Self.utf16("1234\r\n", isBigEndian: isBigEndian, mark: false)
        #expect(try PlainText.bytes(bytes) == Array("1234\n".utf8))
    }

    @Test func emptyLinesAndLoneReturnsStay() throws {
        #expect(try PlainText.string(Array("a\r\n\r\nb\r\rc\n\r".utf8)) == "a\n\nb\n\nc\n\n")
    }

    @Test(
        arguments: [
            // Windows-1252, and all kinds of malformed UTF-8.
            (Array("serial\n0A,M".utf8) + [0xFC] + Array("ller".utf8), 2, 5), ([0x80], 1, 1),
            ([0xC0, 0x80], 1, 1), ([0xE0, 0x9F, 0xBF], 1, 1), ([0xED, 0xA0, 0x80], 1, 1),
            ([0xF4, 0x90, 0x80, 0x80], 1, 1), ([0x61, 0xC3, 0xA4, 0xE2, 0x82], 1, 3),
            // UTF-16 with half a character, or half a pair.
            ([0xFF, 0xFE, 0x61, 0x00, 0x62], 1, 2), ([0xFF, 0xFE, 0x00, 0xD8], 1, 1),
            ([0xFE, 0xFF, 0xDC, 0x00, 0x00, 0x61], 1, 1),
        ] as [([UInt8], Int, Int)])
    func whatIsNoTextIsRefusedWithItsPlace(bytes: [UInt8], line: Int, column: Int) {
        #expect(throws: PlainTextError(problem: .encoding, line: line, column: column)) {
            try PlainText.bytes(bytes)
        }
    }

    /// Least of all does it make another PIN of one.
    @Test(
        arguments: [[0x31, 0x00, 0x32], [0x31, 0x00, 0x32, 0x33], [0x00], [0xFF, 0xFE, 0x00, 0x00]]
            as [[UInt8]])
    func zerosAreRefused(bytes: [UInt8]) {
        let error = #expect(throws: PlainTextError.self) { try PlainText.bytes(bytes) }
        #expect(error?.problem == .zero)
    }

    @Test func whatHasNoRoomIsRefused() {
        let text = Array("12345".utf8)
        var room = [UInt8](repeating: 0, count: 4)
        #expect(throws: PlainTextError(problem: .length, line: 1, column: 5)) {
            try room.withUnsafeMutableBytes { output in
                try text.withUnsafeBytes { try PlainText.read($0, into: output) }
            }
        }
    }

    /// Whoever reads a stream byte by byte stops behind the first line, in every encoding.
    @Test func aLineEndsWhereItsLineFeedIsComplete() {
        let forms = [
            Array("p\u{10A}w\r\n".utf8), Self.utf16("p\u{10A}w\r\n", isBigEndian: false),
            Self.utf16("p\u{A00}w\r\n", isBigEndian: true),
            Self.utf16("pw\n", isBigEndian: false, mark: false),
            Self.utf16("pw\n", isBigEndian: true, mark: false), [0x0A],
        ]
        for form in forms {
            let more = form + form
            let end = (1...more.count).first { count in
                more[..<count].withUnsafeBytes { PlainText.endsLine($0) }
            }
            #expect(end == form.count)
        }
    }
}
