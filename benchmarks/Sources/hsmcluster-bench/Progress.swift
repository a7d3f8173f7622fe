import Foundation

// Progress goes to standard error, so that standard output has only results.

/// Ignores write errors, because a closed terminal must not prevent the removal of keys.
func printProgress(_ text: String) {
    for line in text.split(separator: "\n") {
        try? FileHandle.standardError.write(contentsOf: Data("\(String(line).printable)\n".utf8))
    }
}
