import ClusterModel
import Foundation
import PKCS11
import PasswordHash
import Testing

@testable import TokenHost
@testable import TokenHostLink

// The rule about PINs without any token: what is on the disk when, and what is sent.

private final class Vault {
    let folder: String
    var sent: [String] = []
    var hasFailedLogins = false

    init() throws {
        var template = Array((NSTemporaryDirectory() + "/hsmcluster-vault-XXXXXX").utf8CString)
        guard mkdtemp(&template) != nil else { throw Missing(description: "no temporary folder") }
        folder = String(decoding: template.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    var file: CredentialRecordFile { CredentialRecordFile(path: folder + "/record") }

    func keeper() -> CredentialKeeper {
        CredentialKeeper(
            source: .file(path: folder + "/pin"), recordPath: folder + "/record",
            log: HostLog(endpoint: "test"))
    }

    func write(_ pin: String) throws { try write(Array(pin.utf8)) }

    func write(_ bytes: [UInt8]) throws {
        try Data(bytes).write(to: URL(filePath: folder + "/pin"))
        try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: folder + "/pin")
    }

    /// Tries to log in to a token that answers with `outcome`; returns the failure.
    func logIn(
        _ keeper: inout CredentialKeeper, onlyAccepted: Bool = false, outcome: EndpointFailure? = nil
    ) -> EndpointFailure? {
        do throws(EndpointFailure) {
            try keeper.logIn(onlyAccepted: onlyAccepted, hasFailedLogins: { hasFailedLogins }) {
                pin throws(EndpointFailure) in
                sent.append(pin.withUnsafeBytes { String(decoding: $0, as: UTF8.self) })
                if let outcome { throw outcome }
            }
            return nil
        } catch {
            return error
        }
    }
}

private let wrong = EndpointFailure(.returnValue, function: "C_Login", returnValue: 0xA0, detail: "wrong")
private let broken = EndpointFailure(.returnValue, function: "C_Login", returnValue: 0x30, detail: "broken")

@Suite struct CredentialKeeperTests {
    /// Each wrong one would cost a try of the few that a token has.
    @Test(
        arguments: [
            "\u{FEFF}12345678\r\n".utf8.map { $0 }, Array("12345678\r\n\r\n".utf8),
            Array("12345678\n# of hsm-a\n".utf8), Array("12345678".utf8), Array("12345678 \t\r\n".utf8),
            [0xFF, 0xFE] + "12345678\r\n".utf8.flatMap { [$0, 0] },
            [0xFE, 0xFF] + "12345678\r\n".utf8.flatMap { [0, $0] },
        ] as [[UInt8]])
    func aPINIsSentWithoutWhatAnEditorPutAroundIt(file: [UInt8]) throws {
        let vault = try Vault()
        try vault.write(file)
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper) == nil)
        #expect(vault.sent == ["12345678"])
    }

    @Test(
        arguments: [
            Array("12".utf8) + [0xFC], Array("12".utf8) + [0, 0x33],
            Array("\r\n".utf8),
            [0xEF, 0xBB, 0xBF],
        ] as [[UInt8]])
    func whatIsNoPINIsNeverSent(file: [UInt8]) throws {
        let vault = try Vault()
        try vault.write(file)
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper)?.kind == .pinUnavailable)
        #expect(vault.sent.isEmpty)
    }

    @Test func attemptIsOnTheDiskBeforeTheTokenHearsOfIt() throws {
        let vault = try Vault()
        try vault.write("1234")
        var keeper = vault.keeper()
        var during: CredentialRecord?
        try keeper.logIn(onlyAccepted: false, hasFailedLogins: { false }) { _ throws(EndpointFailure) in
            during = try vault.file.load()
        }
        #expect(during?.attempting?.count == 1)
        let after = try vault.file.load()
        #expect(after.attempting == nil)
        #expect(after.accepted == during?.attempting?.hash)
        #expect(keeper.state() == .accepted)
    }

    @Test func rejectedPINIsNeverSentAgain() throws {
        let vault = try Vault()
        try vault.write("1234\n")
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper, outcome: wrong)?.kind == .credentialRejected)
        #expect(vault.logIn(&keeper)?.kind == .credentialRejected)
        var restarted = vault.keeper()
        #expect(restarted.state() == .rejected)
        #expect(vault.logIn(&restarted)?.kind == .credentialRejected)
        #expect(vault.sent == ["1234"])
    }

    @Test func goingBackToAnOlderWrongPINSendsNothing() throws {
        let vault = try Vault()
        var keeper = vault.keeper()
        for pin in ["1", "2", "1", "2"] {
            try vault.write(pin)
            #expect(vault.logIn(&keeper, outcome: wrong)?.kind == .credentialRejected)
        }
        #expect(vault.sent == ["1", "2"])
    }

    @Test func changedFileIsUntriedUntilItIsRead() throws {
        let vault = try Vault()
        try vault.write("1")
        var keeper = vault.keeper()
        #expect(keeper.state() == .untried)
        _ = vault.logIn(&keeper, outcome: wrong)
        #expect(keeper.state() == .rejected)
        try vault.write("2")
        #expect(keeper.state() == .untried)
    }

    @Test func aFreshCopyOfTheAcceptedPINIsAccepted() throws {
        let vault = try Vault()
        try vault.write("1")
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper) == nil)
        var restarted = vault.keeper()
        try vault.write("222")
        #expect(restarted.state() == .untried)
        try vault.write("1\n")
        #expect(restarted.state() == .accepted)
        #expect(vault.sent == ["1"])
    }

    @Test func lostLoginIsRestoredOnlyWithTheAcceptedPIN() throws {
        let vault = try Vault()
        try vault.write("1")
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper, onlyAccepted: true)?.kind == .notLoggedIn)
        #expect(vault.logIn(&keeper) == nil)
        #expect(vault.logIn(&keeper, onlyAccepted: true) == nil)
        try vault.write("2")
        #expect(vault.logIn(&keeper, onlyAccepted: true)?.kind == .notLoggedIn)
        #expect(vault.sent == ["1", "1"])
    }

    @Test func acceptedPINThatIsRejectedLaterIsNotSentAgain() throws {
        let vault = try Vault()
        try vault.write("1")
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper) == nil)
        #expect(vault.logIn(&keeper, onlyAccepted: true, outcome: wrong)?.kind == .credentialRejected)
        #expect(vault.logIn(&keeper, onlyAccepted: true)?.kind == .credentialRejected)
        #expect(vault.logIn(&keeper)?.kind == .credentialRejected)
        #expect(vault.sent == ["1", "1"])
    }

    @Test func whileTheRecordCannotBeWrittenOnlyTheAcceptedPINIsSent() throws {
        let vault = try Vault()
        try vault.write("1234")
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper) == nil)
        try FileManager.default.createDirectory(
            atPath: vault.folder + "/record.new", withIntermediateDirectories: false)
        #expect(vault.logIn(&keeper) == nil)
        try vault.write("56789")
        #expect(vault.logIn(&keeper)?.kind == .pinUnavailable)
        try vault.write("1234")
        #expect(vault.logIn(&keeper, outcome: wrong)?.kind == .credentialRejected)
        var restarted = vault.keeper()
        #expect(vault.logIn(&restarted) != nil)
        #expect(vault.sent == ["1234", "1234", "1234"])
    }

    @Test func anAttemptWithTheAcceptedPINIsCountedWithoutRewritingTheRecord() throws {
        let vault = try Vault()
        try vault.write("1234")
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper) == nil)
        let before = SystemFile.fingerprint(vault.file.path)
        var during: CredentialRecord?
        try keeper.logIn(onlyAccepted: true, hasFailedLogins: { false }) { _ throws(EndpointFailure) in
            during = try vault.file.load()
        }
        #expect(during?.attempting?.count == 1)
        #expect(try vault.file.load().attempting == nil)
        #expect(SystemFile.fingerprint(vault.file.path) == before)
    }

    @Test func deviceTroubleChangesNothing() throws {
        let vault = try Vault()
        try vault.write("1")
        var keeper = vault.keeper()
        for _ in 0..<5 { #expect(vault.logIn(&keeper, outcome: broken)?.returnValue == 0x30) }
        #expect(keeper.state() == .untried)
        #expect(vault.logIn(&keeper) == nil)
        for _ in 0..<5 { #expect(vault.logIn(&keeper, outcome: broken)?.returnValue == 0x30) }
        #expect(keeper.state() == .accepted)
    }

    @Test func unreadableRecordForbidsAttemptsUntilAnOperatorActs() throws {
        let vault = try Vault()
        try vault.write("1")
        try Data([0xFF]).write(to: URL(fileURLWithPath: vault.folder + "/record"))
        var keeper = vault.keeper()
        #expect(keeper.state() == .rejected)
        #expect(vault.logIn(&keeper)?.kind == .credentialRejected)
        #expect(vault.sent.isEmpty)
        try keeper.forget()
        #expect(vault.logIn(&keeper) == nil)
    }

    @Test func interruptedAttemptsCount() {
        var record = CredentialRecord()
        record.attempting = CredentialRecord.Attempt(hash: "a", count: 1)
        record.settleInterruption()
        #expect(record.rejected == ["a"])
    }

    @Test(
        arguments: [false, true],
        [CredentialRecord.interruptionBound - 1, CredentialRecord.interruptionBound])
    func interruptionsCountAgainstTheAcceptedPINOnlyIfTheTokenReportsFailures(reports: Bool, count: Int)
        throws
    {
        let vault = try Vault()
        try vault.write("1234")
        var keeper = vault.keeper()
        #expect(vault.logIn(&keeper) == nil)
        try vault.file.note(attempts: count)
        vault.hasFailedLogins = reports
        let isRejected = reports && count == CredentialRecord.interruptionBound
        #expect(vault.logIn(&keeper)?.kind == (isRejected ? .credentialRejected : nil))
        #expect(vault.sent.count == (isRejected ? 1 : 2))
        #expect(keeper.state() == (isRejected ? .rejected : .accepted))
    }

    @Test func rejectedPINsAreForgottenOldestFirst() {
        var record = CredentialRecord()
        for number in 0...CredentialRecord.rejectedBound { record.reject("\(number)") }
        #expect(record.rejected.count == CredentialRecord.rejectedBound)
        #expect(record.rejected.first == "1")
    }

    @Test func hashKnowsItsPINOnly() throws {
        let pin = try secret("1234")
        let made = PasswordHash.make(pin)
        let hash = try #require(made)
        #expect(hash.hasPrefix("$y$"))
        let isRecognized = PasswordHash.matches(pin, hash)
        #expect(isRecognized)
        let other = try secret("1235")
        let isOtherTaken = PasswordHash.matches(other, hash)
        #expect(!isOtherTaken)
        let isNonsenseTaken = PasswordHash.matches(pin, "nonsense")
        #expect(!isNonsenseTaken)
    }

    /// Both hashes match, so the result shows whether the first one was computed.
    @Test func aRememberedPasswordIsNotHashedAgainstAnotherCandidate() throws {
        let password = try secret("1234")
        let wrong = try secret("1235")
        let hashes = [PasswordHash.make(password), PasswordHash.make(password)].compactMap { $0 }
        let accepted = AcceptedPasswords()
        let results = [
            accepted.match(password, among: [hashes[1]]), accepted.match(password, among: hashes),
            accepted.match(wrong, among: hashes),
        ]
        #expect(results == [0, 1, nil])
    }

    private func secret(_ text: String) throws -> SecretBytes {
        var bytes = Array(text.utf8)
        guard let secret = SecretBytes(moving: &bytes) else { throw Missing(description: "too long") }
        return secret
    }
}
