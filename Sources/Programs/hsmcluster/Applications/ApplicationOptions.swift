// What the commands have in common that use keys as an application does: through the PKCS#11 provider, which finds the
// token hosts of this machine, chooses among them, and fails over. The password comes from a file, the environment or
// the terminal, and never from the command line, which other users can read.

import ArgumentParser
import Foundation
import PKCS11

/// Where the provider is, and who logs in.
struct ApplicationOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The path of libhsmcluster-pkcs11.so. Defaults to $HSMCLUSTER_MODULE, then the installed provider.",
            valueName: "file"), completion: .file())
    var module: String?

    @Option(
        help: ArgumentHelp(
            "A file whose first line is 'user:password'. Defaults to $HSMCLUSTER_PIN, then a prompt.",
            valueName: "file"), completion: .file())
    var pinFile: String?

    @Option(help: ArgumentHelp("The token label of a partition. Defaults to slot 1.", valueName: "label"))
    var tokenLabel: String?

    @Option(name: .shortAndLong, help: "The output format.")
    var output: OutputFormat = .text

    private static let usualFolders = [
        "/usr/lib/hsmcluster", "/usr/lib/pkcs11", "/usr/local/lib", "/usr/lib/x86_64-linux-gnu/pkcs11",
        "/usr/lib/aarch64-linux-gnu/pkcs11", "/usr/lib64/pkcs11",
    ]
    static let library = "libhsmcluster-pkcs11.so"

    /// The provider's absolute path.
    private func modulePath() throws(CommandFailure) -> String {
        let environment = ProcessInfo.processInfo.environment
        if let named = module ?? environment["HSMCLUSTER_MODULE"],
            named != Self.library || FileManager.default.fileExists(atPath: named)
        {
            return URL(filePath: named).standardizedFileURL.path
        }
        let beside = URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
            .path
        for folder in [beside] + Self.usualFolders {
            let path = "\(folder)/\(Self.library)"
            if FileManager.default.fileExists(atPath: path) { return path }
        }
        throw .usage(
            "\(Self.library) was not found next to this program or in the standard directories.",
            whatToDo: "Specify it with --module or $HSMCLUSTER_MODULE.")
    }

    /// 'user:password'.
    private func pin() throws(CommandFailure) -> SecretBytes {
        if let pinFile {
            guard let handle = FileHandle(forReadingAtPath: pinFile) else {
                throw .usage("\(pinFile) cannot be read.", whatToDo: "Check --pin-file.")
            }
            return try Secret.firstLine(of: handle)
        }
        if let pin = ProcessInfo.processInfo.environment["HSMCLUSTER_PIN"] {
            var bytes = Array(pin.utf8)
            if let secret = SecretBytes(moving: &bytes) { return try Secret.text(of: secret) }
            throw .usage("$HSMCLUSTER_PIN is too long.")
        }
        guard isatty(STDIN_FILENO) == 1 else {
            throw .usage(
                "Cannot prompt for the password without a terminal.",
                whatToDo: "Use --pin-file or $HSMCLUSTER_PIN.")
        }
        return try Secret.asked("user:password: ")
    }

    private func selectedToken(of module: Module) throws -> Token {
        let tokens = try module.slots(withToken: true).map(\.token)
        guard let first = tokens.first else { throw CommandFailure.noToken }
        guard let tokenLabel else { return first }
        guard let token = try tokens.first(where: { try $0.info().label == tokenLabel }) else {
            throw CommandFailure.refusedHere(
                "No token is labelled '\(tokenLabel.printable)'.",
                "'hsmcluster partitions list' shows the labels.")
        }
        return token
    }

    /// Runs `body` with a session on the cluster's token, logged in where the cluster wants that and `logsIn` says so.
    func perform(logsIn: Bool = true, _ body: (inout Session) throws -> Void) throws {
        do {
            let module = try Module(path: try modulePath())
            let token = try selectedToken(of: module)
            var session = try token.openSession(readWrite: false)
            // Whoever names a password file wants to know when it is wrong.
            if logsIn || pinFile != nil, try token.info().flags.contains(.requiresLogin) {
                try token.logIn(as: .user, pin: try pin(), through: &session)
            }
            try body(&session)
        } catch let failure as CommandFailure {
            try fail(failure)
        } catch let error as PKCS11Error {
            try fail(CommandFailure(error))
        } catch let error as ModuleLoadError {
            try fail(.usage("\(error).", whatToDo: "Check --module and the provider's configuration."))
        }
    }

    func fail(_ failure: CommandFailure) throws {
        failure.report(output)
        throw ExitCode(failure.exitStatus)
    }
}

/// The key of a command, and how its mechanism is called.
struct KeyOptions: ParsableArguments {
    @Option(name: .customLong("key"), help: ArgumentHelp("The key label.", valueName: "label"))
    var label: String

    @Option(
        help: ArgumentHelp("The mechanism, such as ECDSA, SHA256_RSA_PKCS or AES_CMAC.", valueName: "name"))
    var mechanism: String

    @Option(
        help: ArgumentHelp("The input file, or - for standard input.", valueName: "file"),
        completion: .file())
    var input = "-"

    func mechanismType() throws(CommandFailure) -> MechanismType {
        guard let type = MechanismType(name: mechanism) else {
            throw .usage(
                "Unknown mechanism '\(mechanism.printable)'.",
                whatToDo: "Use the PKCS#11 name, with or without CKM_.")
        }
        return type
    }

    func data() throws(CommandFailure) -> [UInt8] {
        try Self.read(input)
    }

    static func read(_ path: String) throws(CommandFailure) -> [UInt8] {
        guard let file = path == "-" ? .standardInput : FileHandle(forReadingAtPath: path),
            let data = try? file.read(upToCount: inputBytes + 1) ?? Data()
        else { throw .usage("\(path.printable) cannot be read.") }
        guard data.count <= inputBytes else {
            throw .usage("The data exceeds \(inputBytes) bytes.")
        }
        return [UInt8](data)
    }

    /// What the provider takes in one call.
    private static let inputBytes = 64 << 20

    /// The one key of the label in one of these classes, the first class first.
    func find(_ classes: [ObjectClass], in session: inout Session) throws -> ObjectHandle {
        try Self.find(label, classes, in: &session)
    }

    static func find(
        _ label: String, _ classes: [ObjectClass], in session: inout Session
    ) throws -> ObjectHandle {
        for objectClass in classes {
            let template = Template {
                $0[.objectClass] = objectClass
                $0[.label] = label
            }
            let found = try session.findObjects(matching: template, limit: 2)
            guard found.count < 2 else {
                throw CommandFailure.refusedHere(
                    "Several keys are labelled '\(label.printable)'.", "Give each key a unique label.")
            }
            if let key = found.first { return key }
        }
        throw CommandFailure.refusedHere(
            "There is no such key: '\(label.printable)'.",
            "'hsmcluster master-keys list' shows the master keys.")
    }
}

extension CommandFailure {
    static let noToken = refusedHere(
        "The provider reports no token",
        "Check that hsmclusterd is running, and check nodes or run-directory in the provider's configuration.",
        exitStatus: ExitStatus.unavailable)

    /// A refusal that does not come from a node.
    static func refusedHere(
        _ title: String, _ whatToDo: String, exitStatus: Int32 = ExitStatus.refused
    ) -> CommandFailure {
        var failure = usage(title, whatToDo: whatToDo)
        failure.code = exitStatus == ExitStatus.unavailable ? "unavailable" : "refused"
        failure.retryable = exitStatus == ExitStatus.unavailable
        failure.exitStatus = exitStatus
        return failure
    }

    /// What a PKCS#11 function returned.
    init(_ error: PKCS11Error) {
        let (status, whatToDo): (Int32, String) =
            switch error.returnValue {
            case .pinIncorrect, .pinLocked, .userNotLoggedIn:
                (
                    ExitStatus.notAuthorized,
                    "Check the user name and password. After repeated failures, wait one minute."
                )
            case .deviceError, .deviceMemory, .deviceRemoved, .tokenNotPresent:
                (ExitStatus.unavailable, "'hsmcluster status' shows which endpoints can be used.")
            default: (ExitStatus.refused, "")
            }
        self = .refusedHere("\(error)", whatToDo, exitStatus: status)
    }
}
