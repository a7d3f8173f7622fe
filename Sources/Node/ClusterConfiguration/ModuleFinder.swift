// Looks for PKCS#11 modules where systems keep them: the dynamic loader's path (ld.so.conf(5)), the vendors' own
// folders, and p11-kit's registration (pkcs11.conf(5)). Nothing is loaded here; see TokenHostLink for that.

import Glibc

/// A module file that was found.
package struct FoundModule: Hashable, Sendable {
    /// Its path, with the name that the package gives the file: what that is a link to may change with every update.
    package var path: String
    /// The preset that its name belongs to, if any.
    package var template: VendorTemplate?
    /// Where it was found: `library path` or `p11-kit: NAME.module`.
    package var source: String

    /// Puts a module together that was named rather than found.
    package init(path: String, template: VendorTemplate?, source: String) {
        self.path = path
        self.template = template
        self.source = source
    }
}

/// Looks for modules.
package struct ModuleFinder: Sendable {
    private let root: String

    /// A finder; everything is looked for below `root`, which tests change.
    package init(root: String = "") { self.root = root }

    private static let libraryDirectories = [
        "/lib", "/usr/lib", "/usr/lib64", "/usr/local/lib", "/usr/local/lib64",
    ]
    private static let architectures = ["x86_64-linux-gnu", "aarch64-linux-gnu"]
    /// Below a folder of libraries, where modules are kept apart from other libraries.
    private static let subdirectories = ["", "/pkcs11", "/softhsm", "/opencryptoki"]
    private static let registrations = ["/usr/share/p11-kit/modules", "/etc/pkcs11/modules"]
    /// Bounds on what is read.
    private static let fileBytes = 65_536
    private static let depth = 4
    private static let entries = 4_096

    /// Every module that was found, or those of one template; each file once, in the order of their paths.
    package func modules(of wanted: VendorTemplate? = nil) -> [FoundModule] {
        var found: [String: FoundModule] = [:]
        for template in VendorTemplate.all where template.isFoundByItself || template == wanted {
            for path in candidates(of: template) {
                guard let real = realFile(path), found[real] == nil else { continue }
                found[real] = FoundModule(path: named(path), template: template, source: "library path")
            }
        }
        for (name, path) in registered() {
            guard let real = realFile(path), found[real] == nil else { continue }
            found[real] = FoundModule(
                path: named(path), template: VendorTemplate.ofModule(path), source: "p11-kit: \(name)")
        }
        return found.values.filter { wanted == nil || $0.template == wanted }.sorted { $0.path < $1.path }
    }

    /// The first file of a preset's module that is there.
    package func module(of template: VendorTemplate) -> String? {
        for path in candidates(of: template) {
            if realFile(path) != nil { return named(path) }
        }
        return registered().lazy.filter { VendorTemplate.ofModule($0.path)?.name == template.name }
            .first { realFile($0.path) != nil }.map { named($0.path) }
    }

    private func candidates(of template: VendorTemplate) -> [String] {
        let directories = template.directories + libraryPath
        return directories.flatMap { directory in template.fileNames.map { "\(directory)/\($0)" } }
    }

    /// The folders in which the system looks for libraries, and those below them where modules are.
    private var libraryPath: [String] {
        var directories = Self.libraryDirectories
        directories += ["/lib", "/usr/lib"].flatMap { base in Self.architectures.map { "\(base)/\($0)" } }
        for directory in loaderDirectories("/etc/ld.so.conf", depth: Self.depth)
        where !directories.contains(directory) { directories.append(directory) }
        return directories.flatMap { directory in Self.subdirectories.map { directory + $0 } }
    }

    private func loaderDirectories(_ file: String, depth: Int) -> [String] {
        guard depth > 0 else { return [] }
        return lines(of: file).flatMap { line -> [String] in
            if line.hasPrefix("include ") {
                let pattern = line.dropFirst("include ".count).trimmingSpaces
                let absolute = pattern.hasPrefix("/") ? pattern : "/etc/\(pattern)"
                return expand(absolute).flatMap { loaderDirectories($0, depth: depth - 1) }
            }
            return line.hasPrefix("/") ? [line] : []
        }
    }

    /// Only `DIRECTORY/*.SUFFIX`, which is what ld.so.conf uses.
    private func expand(_ pattern: String) -> [String] {
        guard let slash = pattern.lastIndex(of: "/") else { return [] }
        let directory = String(pattern[..<slash])
        let name = pattern[pattern.index(after: slash)...]
        guard name.hasPrefix("*") else { return [pattern] }
        let suffix = String(name.dropFirst())
        return names(in: directory).filter { $0.hasSuffix(suffix) }.map { "\(directory)/\($0)" }
    }

    /// What p11-kit's configuration registers; a relative path lies in the folder `pkcs11` of the libraries.
    private func registered() -> [(name: String, path: String)] {
        var found: [(name: String, path: String)] = []
        for directory in Self.registrations {
            for name in names(in: directory) where name.hasSuffix(".module") {
                for line in lines(of: "\(directory)/\(name)") where line.hasPrefix("module:") {
                    let path = line.dropFirst("module:".count).trimmingSpaces
                    let isAbsolute = path.hasPrefix("/")
                    let folders = isAbsolute ? [] : libraryPath.filter { $0.hasSuffix("/pkcs11") }
                    found += isAbsolute ? [(name, path)] : folders.map { (name, "\($0)/\(path)") }
                }
            }
        }
        return found
    }

    // MARK: Files

    private func lines(of file: String) -> [String] {
        guard let handle = fopen(root + file, "re") else { return [] }
        defer { fclose(handle) }
        var bytes = [UInt8](repeating: 0, count: Self.fileBytes)
        let count = fread(&bytes, 1, bytes.count, handle)
        return String(decoding: bytes[..<count], as: UTF8.self).split(separator: "\n")
            .map { $0.prefix { $0 != "#" }.trimmingSpaces }.filter { !$0.isEmpty }
    }

    private func names(in directory: String) -> [String] {
        guard let listing = opendir(root + directory) else { return [] }
        defer { closedir(listing) }
        var names: [String] = []
        while names.count < Self.entries, let entry = readdir(listing) {
            names.append(
                withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                    pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
                })
        }
        return names.filter { !$0.hasPrefix(".") }.sorted()
    }

    /// The same file with links resolved in its folder's path only.
    private func named(_ path: String) -> String {
        guard let slash = path.lastIndex(of: "/"), let folder = realpath(root + path[..<slash], nil) else {
            return root + path
        }
        defer { free(folder) }
        return String(cString: folder) + path[slash...]
    }

    /// The file itself, when it is one.
    private func realFile(_ path: String) -> String? {
        guard let resolved = realpath(root + path, nil) else { return nil }
        defer { free(resolved) }
        var status = stat()
        guard stat(resolved, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
        return String(cString: resolved)
    }
}

extension Substring {
    fileprivate var trimmingSpaces: String {
        let isSpace = { (character: Character) in character == " " || character == "\t" || character == "\r" }
        guard let first = firstIndex(where: { !isSpace($0) }), let last = lastIndex(where: { !isSpace($0) })
        else { return "" }
        return String(self[first...last])
    }
}
