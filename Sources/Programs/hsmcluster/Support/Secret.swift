// Reading a password: from a terminal without showing it, or the first line of a file or pipe. Its bytes are wiped
// after use, as far as Foundation lets go of them.

import ClusterModel
import Foundation
import PKCS11

enum Secret {
    /// The first line, without its end.
    static func firstLine(of handle: FileHandle) throws(CommandFailure) -> SecretBytes {
        let descriptor = handle.fileDescriptor
        let line = SecretBytes(capacity: Limits.secretBytes) { buffer in
            var count = 0
            // One byte at a time, so that nothing after the line is taken, and no other copy is made.
            while count < buffer.count {
                let result = read(descriptor, buffer.baseAddress?.advanced(by: count), 1)
                if result < 0, errno == EINTR { continue }
                guard result == 1 else { break }
                count += 1
                if PlainText.endsLine(UnsafeRawBufferPointer(rebasing: buffer[..<count])) { break }
            }
            return count
        }
        guard line.count < Limits.secretBytes else {
            throw .usage("The password is longer than \(Limits.secretBytes - 1) bytes.")
        }
        return try text(of: line)
    }

    /// The password in a line that somebody has typed or saved.
    static func text(of line: borrowing SecretBytes) throws(CommandFailure) -> SecretBytes {
        var secret: SecretBytes
        do throws(PlainTextError) {
            secret = try SecretBytes(capacity: PlainText.capacity(for: line.count)) {
                output throws(PlainTextError) in
                try line.withUnsafeBytes { bytes throws(PlainTextError) in
                    try PlainText.read(bytes, into: output)
                }
            }
        } catch { throw .usage("The password cannot be read: \(error).", whatToDo: PlainTextError.whatToDo) }
        secret.keepFirstLine()
        guard secret.count > 0 else { throw .usage("The password is empty.") }
        return secret
    }

    /// The first line of a file, or what is typed if there is none.
    static func obtained(from path: String?, orAsk question: String) throws(CommandFailure) -> SecretBytes {
        guard let path else { return try asked(question) }
        guard let file = FileHandle(forReadingAtPath: path) else { throw .usage("\(path) cannot be read.") }
        return try firstLine(of: file)
    }

    /// Asks on the terminal, which does not show what is typed.
    static func asked(_ question: String) throws(CommandFailure) -> SecretBytes {
        var shown = termios()
        let isTerminal = tcgetattr(STDIN_FILENO, &shown) == 0
        var hidden = shown
        hidden.c_lflag &= ~tcflag_t(ECHO)
        if isTerminal { tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden) }
        // Only now, because the change discards what was typed before it.
        StandardStream.error.write(question)
        defer {
            if isTerminal { tcsetattr(STDIN_FILENO, TCSAFLUSH, &shown) }
            StandardStream.error.write("\n")
        }
        return try firstLine(of: .standardInput)
    }
}
