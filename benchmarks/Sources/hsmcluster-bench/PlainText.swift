import Foundation

// Token labels and module messages come from other parties, so no output format may interpret them.

extension String {
    /// One line without terminal control characters.
    var printable: String {
        String(UnicodeScalarView(unicodeScalars.map { $0.properties.generalCategory == .control ? " " : $0 }))
    }

    /// Works on scalars, because a combining mark would hide the preceding delimiter from a string search.
    var htmlEscaped: String {
        let entities: [Unicode.Scalar: String] = ["&": "&amp;", "<": "&lt;", ">": "&gt;", "\"": "&quot;"]
        return printable.unicodeScalars.map { entities[$0] ?? String($0) }.joined()
    }

    /// The content of a Markdown table cell.
    var markdownEscaped: String {
        var text = ""
        var isInWord = false
        for scalar in printable.unicodeScalars {
            // An underscore inside a word, as in CKR_OK, cannot begin emphasis.
            if "\\`*[]<>|&~$".unicodeScalars.contains(scalar) || scalar == "_" && !isInWord { text += "\\" }
            text.unicodeScalars.append(scalar)
            isInWord = CharacterSet.alphanumerics.contains(scalar)
        }
        return text
    }
}
