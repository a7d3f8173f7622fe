import ClusterConfiguration
import Foundation
import Testing

// Modules are found where systems keep them.

@Suite struct ModuleFinderTests {
    /// A root directory with these files; a text `-> PATH` makes a link.
    private func withRoot(_ files: [String: String], _ body: (String) throws -> Void) throws {
        let root = URL(filePath: NSTemporaryDirectory()).resolvingSymlinksInPath()
            .appending(path: "root-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: root) }
        for (path, text) in files {
            let file = URL(filePath: root + path)
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            if text.hasPrefix("-> ") {
                try FileManager.default.createSymbolicLink(
                    atPath: file.path, withDestinationPath: root + text.dropFirst(3))
            } else {
                try Data(text.utf8).write(to: file)
            }
        }
        try body(root)
    }

    @Test func modulesAreFoundInTheLibraryPathInTheVendorsFoldersAndByRegistration() throws {
        try withRoot([
            "/usr/lib/softhsm/libsofthsm2.so": "x",
            "/usr/lib/x86_64-linux-gnu/softhsm/libsofthsm2.so": "-> /usr/lib/softhsm/libsofthsm2.so",
            "/usr/safenet/lunaclient/lib/libCryptoki2_64.so": "x",
            "/etc/ld.so.conf": "include /etc/ld.so.conf.d/*.conf\n",
            "/etc/ld.so.conf.d/hsm.conf": "# the HSM\n/srv/hsm/lib\n",
            "/srv/hsm/lib/libprimusP11.so": "x",
            "/usr/share/p11-kit/modules/card.module": "# a card\nmodule: card-pkcs11.so\n",
            "/usr/lib/x86_64-linux-gnu/pkcs11/card-pkcs11.so": "x",
            "/etc/pkcs11/modules/gone.module": "module: /usr/lib/gone.so\n",
            "/etc/pkcs11/modules/soft.module": "module: /usr/lib/x86_64-linux-gnu/softhsm/libsofthsm2.so\n",
            "/usr/lib/libother.so": "x",
        ]) { root in
            let found = ModuleFinder(root: root).modules()
            #expect(
                found.map { $0.path.dropFirst(root.count) } == [
                    "/srv/hsm/lib/libprimusP11.so", "/usr/lib/softhsm/libsofthsm2.so",
                    "/usr/lib/x86_64-linux-gnu/pkcs11/card-pkcs11.so",
                    "/usr/safenet/lunaclient/lib/libCryptoki2_64.so",
                ])
            #expect(found.map { $0.template?.name } == ["primus", "softhsm", nil, "luna"])
            #expect(found[2].source == "p11-kit: card.module")
            let primus = try #require(VendorTemplate.named("primus"))
            #expect(ModuleFinder(root: root).module(of: primus)?.hasSuffix("/libprimusP11.so") == true)
            let nitrokey = try #require(VendorTemplate.named("nethsm"))
            #expect(ModuleFinder(root: root).module(of: nitrokey) == nil)
        }
    }

    @Test func aModuleIsNamedAsItsPackageNamesIt() throws {
        try withRoot([
            "/usr/lib/x86_64-linux-gnu/pkcs11/libopencryptoki.so":
                "-> /usr/lib/x86_64-linux-gnu/opencryptoki/libopencryptoki.so.0.0.0",
            "/usr/lib/x86_64-linux-gnu/opencryptoki/libopencryptoki.so.0.0.0": "x",
        ]) { root in
            let preset = try #require(VendorTemplate.named("opencryptoki"))
            let path = "\(root)/usr/lib/x86_64-linux-gnu/pkcs11/libopencryptoki.so"
            #expect(ModuleFinder(root: root).module(of: preset) == path)
            #expect(ModuleFinder(root: root).modules().map(\.path) == [path])
        }
    }

    @Test func aCommonLibraryIsFoundOnlyForItsTemplate() throws {
        try withRoot(["/usr/lib/libsoftokn3.so": "x", "/usr/lib/softhsm/libsofthsm2.so": "x"]) { root in
            let finder = ModuleFinder(root: root)
            #expect(finder.modules().map { $0.template?.name } == ["softhsm"])
            #expect(finder.modules(of: .named("nss")).map(\.path) == ["\(root)/usr/lib/libsoftokn3.so"])
        }
    }

    @Test func loopsDirectoriesAndRubbishAreNoModules() throws {
        try withRoot([
            "/etc/ld.so.conf": "include /etc/ld.so.conf\ninclude ld.so.conf\n\u{0}\u{7}\n/\n",
            "/usr/lib/libsofthsm2.so/file": "a directory with a module's name",
            "/usr/share/p11-kit/modules/bad.module": "module:\nmodule: ../../etc/passwd\nmodule: /\n",
        ]) { root in
            #expect(ModuleFinder(root: root).modules().isEmpty)
        }
        #expect(ModuleFinder(root: "/nowhere").modules().isEmpty)
    }

    @Test func everyVendorOfTheListHasATemplateOfItsOwn() {
        let names = VendorTemplate.all.map(\.name)
        #expect(
            names == [
                "primus", "luna", "aws-cloudhsm", "nshield", "utimaco", "nethsm", "yubihsm", "softhsm",
                "nss", "opencryptoki", "tpm2",
            ])
        let files = VendorTemplate.all.flatMap(\.fileNames)
        #expect(Set(files).count == files.count)
        for template in VendorTemplate.all {
            #expect(!template.note.isEmpty && !template.fileNames.isEmpty)
            for file in template.fileNames {
                #expect(VendorTemplate.ofModule("/some/where/\(file)") == template)
            }
        }
        #expect(VendorTemplate.all.first?.note.contains("endpoints share") == true)
    }
}
