// The one file that is copied to a node or an application server. It is plain text, so that the provider's installers
// for the shell and for PowerShell read it without further tools:
//
//     HSMCluster node bundle 1
//     [file ca.pem]
//     ...
//     [end]

import ClusterModel
import Foundation

struct SetupBundle: Equatable {
    enum Kind: String, CaseIterable {
        case node, linux, windows

        fileprivate var header: String { "HSMCluster \(rawValue) bundle 1" }
    }

    var kind: Kind
    /// By name. Each text ends with a line feed.
    var files: [String: String]

    var text: String {
        kind.header + "\n" + files.sorted { $0.key < $1.key }.map { "[file \($0.key)]\n\($0.value)" }.joined()
            + "[end]\n"
    }

    /// The words of a line `KEY = ...`.
    func settings(_ key: String, in file: String = "application") -> [String] {
        let line = files[file]?.split(separator: "\n").first { $0.hasPrefix(key + " =") }
        return line?.split(whereSeparator: ", ".contains).dropFirst(2).map(String.init) ?? []
    }

    func write(to path: String) throws(CommandFailure) {
        try WholeFile.write(Data(text.utf8), to: path, isSecret: true)
    }

    /// Puts a renewed NAME.pem, and the ca.pem beside it, into NAME.bundle. Returns its path, or nil if there is none.
    static func update(beside file: String, certificate: String) throws(CommandFailure) -> String? {
        let path = file.dropLast(".pem".count) + ".bundle"
        guard file.hasSuffix(".pem"), FileManager.default.fileExists(atPath: String(path)) else { return nil }
        var bundle = try SetupBundle(path: String(path))
        let url = URL(filePath: file)
        bundle.files[url.lastPathComponent] = certificate
        let authority = url.deletingLastPathComponent().path + "/ca.pem"
        if FileManager.default.fileExists(atPath: authority) {
            bundle.files["ca.pem"] = try content(of: authority)
        }
        try bundle.write(to: String(path))
        return String(path)
    }

    static func content(of path: String) throws(CommandFailure) -> String {
        let text = try TextFile.text(of: path)
        return text.hasSuffix("\n") ? text : text + "\n"
    }
}

extension SetupBundle {
    init(path: String) throws(CommandFailure) { try self.init(text: TextFile.text(of: path), named: path) }

    init(text: String, named path: String) throws(CommandFailure) {
        let lines = text.trimmingCharacters(in: .newlines).split(
            separator: "\n", omittingEmptySubsequences: false)
        guard let kind = Kind.allCases.first(where: { $0.header[...] == lines.first }) else {
            throw .usage(
                "\(path.printable) is not a bundle that this version can read.",
                whatToDo: "Specify a file that 'hsmcluster setup' has written.")
        }
        let damaged = CommandFailure.usage(
            "\(path.printable) is incomplete or damaged.", whatToDo: "Copy it again.")
        guard lines.last == "[end]" else { throw damaged }
        self.init(kind: kind, files: [:])
        var current: String?
        for line in lines.dropFirst().dropLast() {
            if line.hasPrefix("[file "), line.hasSuffix("]") {
                let name = String(line.dropFirst("[file ".count).dropLast())
                guard Self.isFileName(name), files.updateValue("", forKey: name) == nil else { throw damaged }
                current = name
            } else {
                guard let current else { throw damaged }
                files[current]?.append(line + "\n")
            }
        }
    }

    static func isFileName(_ name: String) -> Bool {
        name.first.map { $0.isLetter || $0.isNumber } == true && name.utf8.allSatisfy(NameAlphabet.contains)
    }
}
