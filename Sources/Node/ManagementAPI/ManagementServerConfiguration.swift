// What the API server is told. Each limit is a number with a name: an API that anybody in the network can
// reach must not let a client decide how much memory or how many threads it costs.

/// Where and how a node serves the management API.
package struct ManagementServerConfiguration: Sendable {
    /// The cluster's name; only certificates that name it are served.
    package var cluster: String
    /// The address to listen on.
    package var host: String
    /// The port to listen on; 0 lets the system choose.
    package var port: Int
    /// PEM file with the cluster's authority.
    package var authorityFile: String
    /// PEM file with the node's certificate, followed by intermediate ones.
    package var certificateFile: String
    /// PEM file with the node's private key.
    package var keyFile: String
    /// The file with the passphrase of an encrypted key.
    package var passphraseFile: String?
    /// Whether clients may speak TLS 1.2 with ciphers that keep later secrets safe (RFC 9325).
    package var allowsTLS12 = false
    /// How long a request may take, reading its body included.
    package var requestDeadline: Duration = .seconds(30)
    /// How long a connection may stay silent, the TLS handshake included.
    package var idleTimeout: Duration = .seconds(60)
    /// The names of the clients that may see derived keys. Nobody by default.
    package var revealers: Set<String> = []
    /// Whether a client may import master keys. Its name is nil if it has none.
    package var mayImportMasterKeys: @Sendable (_ client: String?) -> Bool = { _ in true }
    /// The names of the clients whose certificates have every role without an account.
    package var bootstrap: Set<String> = []
    /// How many requests a second each client may send to this node; nil for any number.
    package var requestsPerSecond: Int?
    /// How many connections are open at once; more wait in the listen queue.
    package var maximumConnections = 256
    /// How many calls are with the cluster at once, abandoned ones included; more are refused with `busy`.
    package var maximumCalls = 64
    /// How many streams of events are open at once; more are refused with `busy`.
    package var maximumStreams = 32
    /// How long the reader of a stream may leave events unread before its connection is closed.
    package var streamPatience: Duration = .seconds(10)

    /// A configuration with the usual limits.
    package init(
        cluster: String, host: String, port: Int, authorityFile: String, certificateFile: String,
        keyFile: String
    ) {
        self.cluster = cluster
        self.host = host
        self.port = port
        self.authorityFile = authorityFile
        self.certificateFile = certificateFile
        self.keyFile = keyFile
    }
}

/// Why the API server could not be set up. Names the file; never its contents.
package struct ManagementServerError: Error, Hashable, Sendable, CustomStringConvertible {
    /// What is wrong and what to do, one or two sentences.
    package var description: String
}
