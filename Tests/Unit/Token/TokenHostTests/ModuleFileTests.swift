import Foundation
import Glibc
import Testing

@testable import TokenHost

// Which library files are loaded.

@Suite struct ModuleFileTests {
    @Test func onlyAFileThatNobodyElseMayWriteIsLoaded() throws {
        let folder = NSTemporaryDirectory() + "module-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let file = folder + "/module.so"
        #expect(ModuleFile.objection(to: file) == nil)
        try Data("x".utf8).write(to: URL(fileURLWithPath: file))
        #expect(chmod(file, 0o755) == 0)
        #expect(ModuleFile.objection(to: file) == nil)
        #expect(chmod(file, 0o757) == 0)
        #expect(ModuleFile.objection(to: file)?.contains("chmod o-w") == true)
        #expect(ModuleFile.objection(to: folder)?.contains("is not a file") == true)
        if geteuid() == 0 {
            #expect(chmod(file, 0o755) == 0 && chown(file, 1, 1) == 0)
            #expect(ModuleFile.objection(to: file) == nil)
            #expect(chown(file, 54_321, 1) == 0)
            #expect(ModuleFile.objection(to: file)?.contains("belongs to user 54321") == true)
        }
    }
}
