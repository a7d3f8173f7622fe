import ClusterModel
import Glibc
import WireFormat

// What a token host must know before it can talk to anyone. The node writes it to a file, because a command
// line and an environment are both readable by others; the file says where the PIN is, never what it is.
// The digest tells whether a running token host still serves what the node is configured for now.

/// Where a token host finds the PIN of its endpoint.
package enum PINSource: Hashable, Sendable, Codable {
    /// The first line of a file, which only its owner (and perhaps group) may read.
    case file(path: String)
    /// An environment variable of the node, handed on to the token host alone.
    case environment(name: String)
    /// A systemd credential: a file of this name in `$CREDENTIALS_DIRECTORY` (systemd.exec(5)).
    case credential(name: String)
}

/// One variable of a token host's environment.
package struct EnvironmentVariable: Hashable, Sendable, Codable {
    package var name: String
    /// Its value, taken literally.
    package var value: String
    package init(name: String, value: String) {
        self.name = name
        self.value = value
    }
}

/// Everything that one token host is told. Holds no secret but the hashes of applications' passwords.
package struct TokenHostConfiguration: Hashable, Sendable, Codable {
    /// The endpoint that is served.
    package var endpoint: EndpointName
    /// The PKCS#11 module: an absolute path.
    package var modulePath: String
    /// Selects the token (RFC 7512, without pin-value).
    package var tokenURI: String
    /// Where the PIN is.
    package var pinSource: PINSource
    /// The vendor module's environment, such as SOFTHSM2_CONF, sorted by name.
    package var environment: [EnvironmentVariable]
    /// How many threads, each with a session of its own, serve requests.
    package var sessionThreads: Int
    /// How many requests may wait for a thread before the next is refused as busy.
    package var queueBound: Int
    /// The Unix socket: an absolute path in a directory that only this user may enter.
    package var socketPath: String
    /// Where the outcome of the last login attempt is kept: an absolute path.
    package var credentialRecordPath: String
    /// How long one call into the module may last before the token host is replaced, in milliseconds.
    package var hangLimitMilliseconds: UInt64
    /// How much memory the token host may hold before it is replaced, in mebibytes.
    package var memoryLimitMebibytes: UInt64
    /// Who may use keys; nil when applications need not log in.
    package var users: [ApplicationUser]?
    /// Whose definitions of vendor mechanisms apply. Nil in files of earlier versions.
    package var vendor: String?
    /// Whose table of failures applies (`Failover.FailureTable`); nil for the standard one.
    package var failureVendor: String?
    /// Lines of overrides of that table; nil for none.
    package var failureOverrides: String?
    /// True when there is no module: the process is the vault of the software key store, and the PIN source holds its
    /// passphrase. Nil in files of earlier versions.
    package var isVault: Bool?
    /// The file with the `KeyPolicy`. Nil in files of earlier versions.
    package var keyPolicyPath: String?
    /// Whether a lost login is left to the node, which asks the cluster first, as long as the node responds.
    package var defersLogins: Bool?
    /// Whether no application is served until the node has sent `ServiceTerms`.
    package var awaitsTerms: Bool?

    /// Puts a configuration together; all paths are absolute.
    package init(
        endpoint: EndpointName, modulePath: String, tokenURI: String, pinSource: PINSource,
        environment: [String: String] = [:], sessionThreads: Int = TokenHostLimits.defaultSessionThreads,
        queueBound: Int = TokenHostLimits.defaultQueueBound, socketPath: String,
        credentialRecordPath: String, hangLimit: Duration = TokenHostLimits.defaultHangLimit,
        memoryLimitMebibytes: UInt64 = TokenHostLimits.defaultMemoryMebibytes,
        users: [ApplicationUser] = []
    ) {
        self.endpoint = endpoint
        self.modulePath = modulePath
        self.tokenURI = tokenURI
        self.pinSource = pinSource
        self.environment = environment.map { EnvironmentVariable(name: $0.key, value: $0.value) }
            .sorted { $0.name < $1.name }
        self.sessionThreads = sessionThreads
        self.queueBound = queueBound
        self.socketPath = socketPath
        self.credentialRecordPath = credentialRecordPath
        hangLimitMilliseconds = UInt64(max(0, hangLimit.wholeMilliseconds))
        self.memoryLimitMebibytes = memoryLimitMebibytes
        self.users = users.isEmpty ? nil : users
    }

    /// The lock that the serving process holds: beside the socket.
    package var lockPath: String { Self.lockPath(of: socketPath) }

    /// The lock beside a socket.
    package static func lockPath(of socketPath: String) -> String { socketPath + ".lock" }

    /// The file of `CrashRecord`: beside the socket.
    package var crashRecordPath: String { socketPath + ".crash" }

    /// Where a token host records the operations with which its own checks have crashed the module.
    package var checkCrashPath: String { socketPath + ".check-crashes" }

    /// The socket of applications' data path: beside the node's.
    package var dataSocketPath: String { socketPath + Self.dataSocketSuffix }

    /// What is appended to the node's socket path.
    package static let dataSocketSuffix = ".data"

    /// How long one call into the module may last.
    package var hangLimit: Duration { .milliseconds(Int64(clamping: hangLimitMilliseconds)) }
}

/// Bounds and defaults of token hosts and the links to them.
package enum TokenHostLimits {
    /// The most bytes of a message from a node.
    package static let requestBytes = 1 << 20
    /// The most bytes of a message from a token host: a full `scan` with the longest labels fits.
    package static let replyBytes = 16 << 20
    /// The most bytes waiting to be read by the other side before the link is given up.
    package static let outgoingBytes = 32 << 20
    /// The most bytes of a configuration file.
    package static let configurationBytes = 64 << 10
    /// The most requests of one supervisor without an answer.
    package static let outstandingCalls = 1_024
    /// The most links to one token host.
    package static let links = 16
    /// The most session threads that can be configured.
    package static let sessionThreads = 64
    /// The most waiting requests that can be configured.
    package static let queueBound = 4_096
    /// Session threads unless configured otherwise.
    package static let defaultSessionThreads = 8
    /// Waiting requests unless configured otherwise.
    package static let defaultQueueBound = 256
    /// How long a call may last unless configured otherwise.
    package static let defaultHangLimit = Duration.seconds(15)
    /// How long a module may take to load and to find its token; its several calls may each wait for a
    /// network. Where the hang limit is longer, that counts.
    package static let openingLimit = Duration.seconds(90)
    /// Memory of one token host unless configured otherwise.
    package static let defaultMemoryMebibytes: UInt64 = 1_024
    /// The longest deadline of a request.
    package static let longestDeadline = Duration.seconds(600)
}

/// Why a configuration file can't be used.
package struct TokenHostConfigurationError: Error, Hashable, Sendable, CustomStringConvertible {
    /// One sentence for people.
    package var description: String
    /// Wraps a sentence.
    package init(_ description: String) { self.description = description }
}

extension TokenHostConfiguration {
    /// The file form.
    /// - Throws: `EncodingError` in theory only.
    package func encoded() throws -> [UInt8] { try CBOREncoder.encode(self) }

    /// Two configurations have the same digest exactly when nothing differs that a token host was told.
    /// FNV-1a, 64 bits: it guards against mistakes; who may connect is decided by the socket's owner.
    package func digest() throws -> UInt64 {
        FNV1a.hash(try encoded())
    }

    /// Writes the file with mode 0600, replacing an older one in one step. Blocks for one small write.
    /// - Throws: `TokenHostConfigurationError` when the file can't be written.
    package func write(toFile path: String) throws {
        do {
            let bytes = try encoded()
            // A node must be able to start on a full disk.
            guard bytes != (try? SystemFile.read(path, bound: bytes.count)) else { return }
            try SystemFile.replace(path, with: [bytes])
        } catch let error as SystemCallError {
            throw TokenHostConfigurationError("cannot write \(path): \(error)")
        }
    }

    /// Reads and checks a file that `write(toFile:)` made.
    /// - Throws: `TokenHostConfigurationError`.
    package init(readingFile path: String) throws {
        do {
            let bytes = try SystemFile.read(path, bound: TokenHostLimits.configurationBytes)
            self = try CBORDecoder.decode(TokenHostConfiguration.self, from: bytes)
        } catch let error as SystemCallError {
            throw TokenHostConfigurationError("cannot read \(path): \(error)")
        } catch {
            throw TokenHostConfigurationError(
                "\(path) is not a token host configuration; restart hsmclusterd to recreate it")
        }
        if let complaint = complaint { throw TokenHostConfigurationError("\(path): \(complaint)") }
    }

    /// What is wrong with the values, as one sentence; nil when nothing is.
    package var complaint: String? {
        if endpoint.rawValue.isEmpty { return "the endpoint has no name" }
        for (what, path) in [
            ("module", modulePath), ("socket", socketPath), ("credential record", credentialRecordPath),
        ] where !path.hasPrefix("/") {
            return "the path of the \(what) must be absolute, not '\(path)'"
        }
        if !(1...TokenHostLimits.sessionThreads).contains(sessionThreads) {
            return "session threads must be 1 to \(TokenHostLimits.sessionThreads), not \(sessionThreads)"
        }
        if !(1...TokenHostLimits.queueBound).contains(queueBound) {
            return "the queue bound must be 1 to \(TokenHostLimits.queueBound), not \(queueBound)"
        }
        if hangLimitMilliseconds == 0 { return "the hang limit must be more than 0 ms" }
        for variable in environment where !variable.isAcceptable {
            return "invalid name or value for environment variable '\(variable.name)'"
        }
        return nil
    }
}

extension EnvironmentVariable {
    /// False where execve(2) would misread the pair.
    var isAcceptable: Bool {
        !name.isEmpty && !name.utf8.contains(UInt8(ascii: "=")) && !name.utf8.contains(0)
            && !value.utf8.contains(0)
    }
}
