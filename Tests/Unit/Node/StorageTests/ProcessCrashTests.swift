import ChildProcess
import Foundation
import Glibc
import Repository
import Synchronization
import TestSelection
import Testing

// A real process with the real stores is killed at its first write or sync, at its second, and so on to the last (the
// method of ALICE, Pillai et al., OSDI 2014), and then opened as a node opens them: nothing that was acknowledged is
// missing, at most the step in flight is there on top, nothing counts as damage, and the node can go on writing. The
// calls are intercepted by a library that the test builds and loads into the program; the product knows nothing of it.

@Suite(.enabled(if: CrashLibrary.path != nil, "a C compiler is needed for the library that kills"))
struct ProcessCrashTests {
    /// What a whole run acknowledges, step by step.
    private struct Reference {
        var logs: [String] = []
        var catalogs: [String] = []
        var calls = 0
    }

    private func reference() throws -> Reference {
        let scratch = try ScratchDirectory()
        let count = scratch.path + ".count"
        defer { try? FileManager.default.removeItem(atPath: count) }
        let lines = try Driver.run("run", scratch.path, ["CRASH_AT": "0", "CRASH_COUNT": count])
        var reference = Reference()
        for line in lines {
            let words = line.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
            try #require(words.count == 4 && words[0] == "ack", "\(line)")
            reference.logs.append(words[2])
            reference.catalogs.append(words[3])
        }
        let text = try String(contentsOfFile: count, encoding: .utf8)
        reference.calls = try #require(Int(text.trimmingCharacters(in: .newlines)))
        return reference
    }

    @Test(arguments: ["killed", "torn", "power"])
    func aProcessThatIsStoppedAtAnyWriteOrSyncLosesNothingItAcknowledged(mode: String) throws {
        let reference = try reference()
        #expect(reference.logs.count == 17 && reference.calls > 100)
        for call in TestSelection.sample(1...reference.calls, count: 12) {
            let scratch = try ScratchDirectory()
            let said = try Driver.run(
                "run", scratch.path, ["CRASH_AT": "\(call)", "CRASH_MODE": mode], mustSucceed: false)
            // The stores are made by step 0; whoever is killed before has acknowledged nothing.
            let acknowledged = said.filter { $0.hasPrefix("ack ") }.count - 1
            let shown = try Driver.run("show", scratch.path, [:])
            let found = try #require(
                shown.first { $0.hasPrefix("found ") }, "\(mode) at \(call): \(shown)")
            let words = found.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
            let possible = max(acknowledged, 0)...min(acknowledged + 1, reference.logs.count - 1)
            #expect(
                reference.logs[possible].contains(words[1]), "\(mode) at call \(call), step \(acknowledged)")
            // Commits of the catalog are not synced one by one; the log has them.
            let catalogs =
                mode == "power" ? reference.catalogs[...possible.upperBound] : reference.catalogs[possible]
            #expect(catalogs.contains(words[2]), "\(mode) at call \(call), step \(acknowledged)")
            #expect(shown.dropFirst() == ["goes on"], "\(mode) at call \(call): \(shown)")
        }
    }
}

/// Tests/Support/crash-at-write.c, compiled once for all tests.
enum CrashLibrary {
    static let path: String? = {
        let source = Repository.root.appending(path: "Tests/Support/crash-at-write.c").path
        let library = FileManager.default.temporaryDirectory.appending(
            path: "crash-at-write-\(UUID().uuidString).so"
        ).path
        let arguments = ["-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"]
        for compiler in ["cc", "clang", "gcc"] {
            if (try? ChildProcess.run(compiler, arguments))?.status == 0 {
                atexit { if let path = CrashLibrary.path { unlink(path) } }
                return library
            }
        }
        return nil
    }()
}

/// The program under test, beside the test bundle.
private enum Driver {
    static let program = URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
        .appending(path: "storage-crash-driver").path

    struct Failed: Error { let lines: [String] }

    /// The lines that it prints.
    static func run(
        _ verb: String, _ directory: String, _ environment: [String: String], mustSucceed: Bool = true
    ) throws -> [String] {
        var variables = environment
        if let library = CrashLibrary.path, !environment.isEmpty {
            variables["LD_PRELOAD"] = library
            variables["CRASH_DIRECTORY"] = directory
        }
        let (status, text) = try ChildProcess.run(
            program, [verb, directory], environment: ChildProcess.environment(adding: variables))
        let lines = text.split(separator: "\n").map(String.init)
        guard status == 0 || (!mustSucceed && status == 128 + SIGKILL) else { throw Failed(lines: lines) }
        return lines
    }
}
