// A component of a key ceremony, as a custodian types it into a file of his own: a line of hexadecimal digits (blanks
// between groups are welcome), and a line with the check value. Read as bytes and zeroed afterwards; the component is
// never an argument, where others on the machine could read it.

import ClusterModel
import Foundation

enum ComponentFile {
    /// The longest file, in bytes.
    static let bound = 4_096

    /// Reads a component.
    /// - Throws: `CommandFailure` that names the file, never its content.
    static func read(_ path: String) throws(CommandFailure) -> KeyComponent {
        var stored = try content(path)
        defer { stored.zero() }
        var bytes: [UInt8]
        do throws(PlainTextError) {
            bytes = try PlainText.bytes(stored)
        } catch { throw .notText(path, error) }
        defer { bytes.zero() }
        var lines = bytes.split(separator: UInt8(ascii: "\n")).map { line in
            line.filter { ![UInt8(ascii: " "), UInt8(ascii: "\t")].contains($0) }
        }.filter { !$0.isEmpty }
        defer { for index in lines.indices { lines[index].zero() } }
        guard lines.count == 2 else {
            throw .usage(
                "\(path.printable) must contain two lines.",
                whatToDo:
                    "Write the component in hexadecimal on the first line and its check value on the second.")
        }
        guard var value = decode(lines[0]), let checkValue = decode(lines[1]) else {
            throw .usage(
                "\(path.printable) contains characters other than hexadecimal digits.",
                whatToDo:
                    "Write the component in hexadecimal on the first line and its check value on the second.")
        }
        return KeyComponent(value: SecretValue(moving: &value), checkValue: checkValue)
    }

    /// Prompts for a component and its check value without echo. Without a terminal, reads two lines.
    static func ask() throws(CommandFailure) -> KeyComponent {
        var value = try askDigits("Component")
        return KeyComponent(value: SecretValue(moving: &value), checkValue: try askDigits("Check value"))
    }

    private static func askDigits(_ name: String) throws(CommandFailure) -> [UInt8] {
        var digits =
            (try? Secret.asked("\(name) (hidden): ").withUnsafeBytes {
                $0.filter { $0 != 0x20 && $0 != 0x09 }
            }) ?? []
        defer { digits.zero() }
        guard !digits.isEmpty, let bytes = decode(digits) else {
            throw .usage(
                "The \(name.lowercased()) is not an even number of hexadecimal digits.",
                whatToDo: "Run the command again.")
        }
        return bytes
    }

    /// Reads a wrapped key: hexadecimal digits, or else the bytes themselves.
    static func wrapped(_ path: String) throws(CommandFailure) -> [UInt8] {
        let bytes = try content(path, isSecret: false)
        let digits = ((try? PlainText.bytes(bytes)) ?? []).filter { ![0x20, 0x09, 0x0A].contains($0) }
        return (digits.isEmpty ? nil : decode(digits)) ?? bytes
    }

    private static func content(
        _ path: String, isSecret: Bool = true
    ) throws(CommandFailure) -> [UInt8] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else {
            throw .usage(
                "\(path.printable) cannot be read: \(String(cString: strerror(errno))).",
                whatToDo: "Specify a readable file.")
        }
        defer { close(file) }
        var status = stat()
        if isSecret, fstat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
            status.st_mode & 0o077 != 0
        {
            Terminal.note(
                "warning: other users can read \(path.printable); chmod 600 it, and delete it after use.")
        }
        var bytes = [UInt8](repeating: 0, count: bound + 1)
        var count = 0
        while count < bytes.count {
            let got = bytes[count...].withUnsafeMutableBytes { Glibc.read(file, $0.baseAddress, $0.count) }
            if got < 0, errno == EINTR { continue }
            guard got > 0 else { break }
            count += got
        }
        guard count <= bound else {
            bytes.zero()
            throw .usage(
                "\(path.printable) is too long.",
                whatToDo: "A component is a line of hexadecimal and a line with its check value.")
        }
        bytes.removeLast(bytes.count - count)
        return bytes
    }

    /// The bytes of hexadecimal digits; nil for anything else. Without a text in between.
    private static func decode(_ digits: [UInt8]) -> [UInt8]? {
        guard digits.count.isMultiple(of: 2) else { return nil }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(digits.count / 2)
        for pair in stride(from: 0, to: digits.count, by: 2) {
            guard let high = value(digits[pair]), let low = value(digits[pair + 1]) else {
                bytes.zero()
                return nil
            }
            bytes.append(high << 4 | low)
        }
        return bytes
    }

    private static func value(_ digit: UInt8) -> UInt8? {
        switch digit {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
        default: nil
        }
    }
}
