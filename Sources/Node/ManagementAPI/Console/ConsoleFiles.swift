// The console's files, as they stand in the folder `Files` and as a browser runs them; the build puts them into the
// program.

import ClusterModel
import ManagementModel

struct ConsoleFile: Sendable {
    let name: String
    let text: String
    /// The media type (RFC 9110 §8.3), which browsers insist on for scripts and style sheets.
    let mediaType: String
    /// A strong validator (RFC 9110 §8.8.3): changes with the text.
    let entityTag: String

    private init?(name: String, text: String) {
        guard let dot = name.lastIndex(of: "."), let type = Self.mediaTypes[String(name[dot...])] else {
            return nil
        }
        self.name = name
        self.text = text
        mediaType = type
        entityTag = "\"\(Hex.encode(Array(SHA256.hash(Array(text.utf8)).prefix(12))))\""
    }

    /// Every file, by name.
    static let all: [String: ConsoleFile] = {
        var files: [String: ConsoleFile] = [:]
        for (name, text) in EmbeddedFiles.all {
            files["\(name)"] = ConsoleFile(name: "\(name)", text: "\(text)\n")
        }
        files["key-types.js"] = ConsoleFile(name: "key-types.js", text: keyTypes)
        return files
    }()

    /// The one generated module: the choices for a new key. EC comes first, because the first is preselected.
    private static var keyTypes: String {
        let all = ApplicationKeyType.allCases
        let ordered =
            all.filter { $0.kind == .ec } + all.filter { $0.kind != .ec && $0.kind.isPair }
            + all.filter { !$0.kind.isPair }
        return "export const types = [\(ordered.map { "'\($0.rawValue)'" }.joined(separator: ", "))]\n"
    }

    /// The page itself.
    static let page = "index.html"

    private static let mediaTypes = [
        ".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8",
        ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml",
    ]
}
