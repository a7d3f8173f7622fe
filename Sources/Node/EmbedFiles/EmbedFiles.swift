// Puts text files into a program: SwiftPM's own way writes each byte as a number, with which the compiler is busy for
// half a minute; a string literal costs it nothing. Shells are where Swift is, so no program has to be built first.

import Foundation
import PackagePlugin

/// Makes `EmbeddedFiles.swift` from the folder `Files` of a target.
@main struct EmbedFiles: BuildToolPlugin {
    /// `all` holds pairs of a name and a text; of the text, the last line end is left out. The raw literals know no
    /// escapes.
    private static let script = #####"""
        out=$1; shift
        {
            echo 'enum EmbeddedFiles {'
            echo '    static let all: [(name: StaticString, text: StaticString)] = ['
            for file in "$@"; do
                printf '("%s", ####"""\n' "${file##*/}"
                cat -- "$file"
                echo '"""####),'
            done
            echo '    ]'
            echo '}'
        } >"$out"
        """#####

    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        guard let target = target as? SourceModuleTarget else { return [] }
        // What is no text would be no literal.
        let files = target.sourceFiles.map(\.url).filter { url in
            url.deletingLastPathComponent().lastPathComponent == "Files"
                && ["css", "html", "js", "svg"].contains(url.pathExtension)
        }.sorted { $0.path < $1.path }
        let output = context.pluginWorkDirectoryURL.appending(path: "EmbeddedFiles.swift")
        return [
            .buildCommand(
                displayName: "Embedding \(files.count) files into \(target.name)",
                executable: URL(filePath: "/bin/sh"),
                arguments: ["-euc", Self.script, "sh", output.path] + files.map(\.path), inputFiles: files,
                outputFiles: [output])
        ]
    }
}
