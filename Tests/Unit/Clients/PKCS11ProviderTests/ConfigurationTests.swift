// The configuration file, and the directory as it is found on disk.

import Foundation
import OperationWire
import Testing

@testable import PKCS11Provider

@Suite struct ConfigurationTests {
    @Test func settingsAreReadWithCommentsAndSpaces() throws {
        let read = try ProviderConfiguration(
            text: """
                # a comment
                run-directory = /run/cms   # where
                default-user=cms

                deadline-milliseconds = 500
                hedge-milliseconds = 20
                failures.primus.0x80000099 = capacity
                failures.primus.CKR_FUNCTION_FAILED = capacity
                """)
        #expect(read.runDirectory == "/run/cms")
        #expect(
            read.settings
                == LibrarySettings(
                    defaultUser: Array("cms".utf8), deadlineMilliseconds: 500, hedgeMilliseconds: 20,
                    failures: ["primus": "0x80000099 = capacity\nCKR_FUNCTION_FAILED = capacity\n"]))
        #expect(try ProviderConfiguration(text: "").runDirectory == "/var/lib/hsmcluster/run")
    }

    @Test(arguments: [
        ("run-directory", 1, "key = value"), ("run-directory =", 1, "no value"),
        ("\ncolour = red", 2, "colour"),
        ("default-user = a\ndefault-user = b", 2, "twice"), ("hedge-milliseconds = 0", 1, "1 to 600000"),
        ("#\n\ndeadline-milliseconds = fast", 3, "milliseconds"), ("= x", 1, "valid keys are"),
        ("failures.acme.0x31 = gone", 1, "primus"), ("failures.primus.0x31 = odd", 1, "bad-request"),
        ("failures.standard.CKR_PIN_INCORRECT = capacity", 1, "to prevent PIN retries"),
    ])
    func whatIsNoSettingIsRefusedWithItsLineAndWhatToDo(text: String, line: Int, hint: String) {
        do throws(ConfigurationProblem) {
            _ = try ProviderConfiguration(text: text)
            Issue.record("it was taken")
        } catch {
            #expect(error.line == line)
            #expect(error.what.contains(hint))
        }
    }

    @Test func nodesComeWithTheirFiles() throws {
        let read = try ProviderConfiguration(
            text: """
                nodes = 10.0.0.1:7300, [fd00::2]:7300 ,node-3:7300
                ca = /etc/ca.pem
                certificate = /etc/app.pem
                key = /etc/app.key
                """)
        let nodes = try #require(read.nodes)
        #expect(nodes.nodes.map(\.description) == ["10.0.0.1:7300", "[fd00::2]:7300", "node-3:7300"])
        #expect(nodes.identity.authorityPath == "/etc/ca.pem")
        #expect(nodes.identity.certificateChainPath == "/etc/app.pem")
        #expect(nodes.identity.privateKeyPath == "/etc/app.key")
        #expect(try ProviderConfiguration(text: "run-directory = /run").nodes == nil)
    }

    @Test(arguments: [
        ("nodes = 10.0.0.1", "host:port"), ("nodes = 10.0.0.1:0", "host:port"),
        ("nodes = a:1,,b:1", "host:port"),
        ("nodes = a:1", "'ca' is missing"), ("ca = /a\ncertificate = /b\nkey = /c", "'nodes' is missing"),
        ("ca = a.pem", "absolute path"), ("log-file = log", "absolute path"),
        ("nodes = " + (0...16).map { "h:\($0 + 1)" }.joined(separator: ","), "more than 16"),
    ])
    func nodesThatCannotBeUsedAreRefused(text: String, hint: String) {
        do throws(ConfigurationProblem) {
            _ = try ProviderConfiguration(text: text)
            Issue.record("it was taken")
        } catch {
            #expect(error.what.contains(hint))
        }
    }

    /// Whoever looks for the reason looks there, also when the reason is another line of the same file.
    @Test func theLogFileHasWhatIsWrongWithTheConfiguration() throws {
        let folder = URL(filePath: NSTemporaryDirectory()).appending(path: "log-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer {
            Notice.file.withLock { $0 = nil }
            try? FileManager.default.removeItem(at: folder)
        }
        let (configuration, log) = (folder.appending(path: "provider.conf"), folder.appending(path: "log"))
        try Data("colour = red\nlog-file = \(log.path) # here\n".utf8).write(to: configuration)
        for _ in 0..<2 {
            #expect(throws: Refusal.self) {
                try ProviderConfiguration.load(configuration.path, isOptional: false)
            }
        }
        let lines = try String(contentsOf: log, encoding: .utf8).split(separator: "\n")
        #expect(lines.count == 2 && lines.allSatisfy { $0.contains("line 1: unknown key 'colour'") })
        #expect(
            lines.first?.wholeMatch(of: /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ libhsmcluster-pkcs11: .*/) != nil)
    }

    @Test func aMissingFileMeansTheDefaultsUnlessItWasNamed() throws {
        let path = NSTemporaryDirectory() + "/hsmcluster-no-such-file.conf"
        #expect(try ProviderConfiguration.read(path, isOptional: true) == ProviderConfiguration(text: ""))
        do throws(ConfigurationProblem) {
            _ = try ProviderConfiguration.read(path, isOptional: false)
            Issue.record("it was taken")
        } catch {
            #expect(error.line == nil)
            #expect(error.what.contains("No such file"))
        }
    }

    /// With the line ends of Windows, all of it once was one comment, and nobody heard of it.
    @Test(arguments: ["\n", "\r\n", "\r"], [false, true])
    func everyLineCountsHoweverItEnds(end: String, hasMark: Bool) throws {
        let path = NSTemporaryDirectory() + "/provider-\(UUID().uuidString).conf"
        defer { try? FileManager.default.removeItem(atPath: path) }
        func write(_ lines: String...) throws {
            let text = (hasMark ? "\u{FEFF}" : "") + lines.map { $0 + end }.joined()
            try Data(text.utf8).write(to: URL(filePath: path))
        }
        try write("# settings", "run-directory = /run/cms", "default-user = cms")
        let read = try ProviderConfiguration.read(path, isOptional: false)
        #expect(read.runDirectory == "/run/cms" && read.settings.defaultUser == Array("cms".utf8))
        try write("# settings", "run-directory = /run/cms", "no-such-key = 1")
        let problem = #expect(throws: ConfigurationProblem.self) {
            try ProviderConfiguration.read(path, isOptional: false)
        }
        #expect(problem?.line == 3)
    }

    /// A new directory is noticed by its pulse at once, and by its file within moments when there is no
    /// pulse.
    @Test(arguments: [true, false])
    func aNewDirectoryIsNoticed(hasPulse: Bool) async throws {
        let folder = NSTemporaryDirectory() + "/hsmcluster-directory-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        func publish(_ epoch: UInt64) throws {
            let directory = Directory(
                epoch: epoch, clusterName: "cms", tokenLabel: "cms", tokenSerialNumber: "1", endpoints: [],
                mechanisms: [], keys: [])
            try Data(directory.encode()).write(to: URL(filePath: folder + "/directory"), options: .atomic)
            guard hasPulse else { return }
            var page = PulsePage.magic + [UInt8](repeating: 0, count: PulsePage.bytes - PulsePage.magic.count)
            page[PulsePage.epochOffset] = UInt8(epoch)
            let file = open(folder + "/pulse", O_WRONLY | O_CREAT, 0o644)
            defer { close(file) }
            #expect(pwrite(file, page, page.count, 0) == page.count)
        }
        try publish(1)
        let keeper = DirectoryKeeper(
            environment: LocalNetwork(runDirectory: folder).environment, settings: LibrarySettings(), slot: 1)
        #expect(keeper.view()?.directory.epoch == 1)
        try publish(2)
        for _ in 0..<100 where keeper.view()?.directory.epoch != 2 {
            try await Task.sleep(for: .milliseconds(50))
        }
        #expect(keeper.view()?.directory.epoch == 2)
        // One that is damaged or gone leaves the last one in use.
        try Data([1, 2, 3]).write(to: URL(filePath: folder + "/directory"))
        try await Task.sleep(for: .milliseconds(250))
        #expect(keeper.view()?.directory.epoch == 2)
    }
}
