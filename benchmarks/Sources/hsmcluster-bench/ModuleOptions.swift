import ArgumentParser
import Foundation
import PKCS11

// Token selection and login for the commands that load a PKCS#11 module.

struct ModuleOptions: ParsableArguments {
    @Option(help: "The PKCS#11 module, with its full path.")
    var module: String
    @Option(
        help: """
            The token as a PKCS#11 URI, such as 'pkcs11:token=hsm-a'. (default: the only token, or the cluster \
            partition that accepts the PIN)
            """)
    var token: String?
    @Option(help: "A file whose first line is the PIN; for the cluster's provider 'user:password'.")
    var pinFile: String?
    @Option(help: "Text that precedes the labels of the benchmark's keys.")
    var labelPrefix: String = ""

    func openToken(verifiesHandles: Bool = false) throws -> Token {
        let loaded = try Module(path: module, verifiesHandles: verifiesHandles)
        if let token {
            let selector = try TokenSelector(uri: token)
            do { return try loaded.token(matching: selector) } catch {
                if case .notFound(present: []) = error { throw Self.noToken }
                throw BenchError(description: "\(error); check --token".printable)
            }
        }
        let tokens = try loaded.slots(withToken: true).map { (token: $0.token, info: try $0.token.info()) }
            .filter { $0.info.flags.contains(.isInitialized) }
        guard let first = tokens.first else { throw Self.noToken }
        if tokens.count == 1 { return first.token }
        // An HSM counts rejected PINs and locks the token, so only the cluster's partitions are tried.
        let isCluster = tokens.allSatisfy(\.info.isPartition)
        if isCluster, let pinFile { return try partition(accepting: pinFile, among: tokens) }
        throw BenchError(
            description: "the module has \(tokens.count) tokens; "
                + (isCluster ? "give a partition user's PIN with --pin-file, or " : "")
                + "choose one with --token: " + tokens.map { "'\($0.info.uri)'" }.joined(separator: ", "))
    }

    /// Logs in if there is a PIN. The login lasts as long as the session.
    func logIn(_ token: Token, readWrite: Bool = false) throws -> Session {
        do { return try attemptLogin(token, readWrite: readWrite) } catch let error as PKCS11Error {
            throw token.failure("cannot log in", error)
        }
    }

    private static let noToken = BenchError(
        description:
            "the module has no token; check its configuration, and that the HSM or cluster is reachable")

    /// PKCS#11 cannot tell which partition a user belongs to, except by a login.
    private func partition(accepting pinFile: String, among tokens: [(token: Token, info: TokenInfo)]) throws
        -> Token
    {
        let user = String(
            decoding: try Self.readPIN(pinFile).prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self)
        // Each rejected login is audited, so the most likely partition comes first.
        for (token, _) in tokens.filter({ $0.info.label == user }) + tokens.filter({ $0.info.label != user })
        {
            do {
                _ = try attemptLogin(token, readWrite: false)
                return token
            } catch let error as PKCS11Error {
                guard error.returnValue == .pinIncorrect else { throw token.failure("cannot log in", error) }
            }
        }
        throw BenchError(
            description: Remedy.appended(
                to: "no partition accepts the PIN (CKR_PIN_INCORRECT)", isCluster: true))
    }

    private func attemptLogin(_ token: Token, readWrite: Bool) throws -> Session {
        var session = try token.openSession(readWrite: readWrite)
        guard let pinFile else { return session }
        var bytes = try Self.readPIN(pinFile)
        guard let pin = SecretBytes(moving: &bytes) else {
            throw BenchError(description: "\(pinFile) contains no PIN")
        }
        // SoftHSM rewrites its token's file at each login, and a process that ends meanwhile destroys the token.
        try Interruption.deferring { try token.logIn(as: .user, pin: pin, through: &session) }
        return session
    }

    /// A misread PIN would cost one of the HSM's login attempts.
    private static func readPIN(_ path: String) throws -> [UInt8] {
        guard let file = FileHandle(forReadingAtPath: path), let data = try? file.read(upToCount: 4_096)
        else {
            throw BenchError(
                description: "cannot read a PIN from \(path): it is missing, unreadable or empty")
        }
        guard !data.contains(0) else {
            throw BenchError(description: "\(path) is not UTF-8 text; save it as UTF-8")
        }
        return Array(data.trimmingPrefix([0xEF, 0xBB, 0xBF]).prefix { $0 != 0x0A && $0 != 0x0D })
    }
}

extension TokenInfo {
    /// Whether this is a token of the cluster's provider.
    var isPartition: Bool { manufacturer == "HSMCluster" && model == "Cluster" }

    /// Selects the token by its label. Safe between single quotes in a shell.
    var uri: String {
        let unreserved = CharacterSet.alphanumerics.union(CharacterSet(charactersIn: "-._"))
        return "pkcs11:token=" + (label.addingPercentEncoding(withAllowedCharacters: unreserved) ?? "")
    }
}
