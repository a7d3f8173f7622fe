import Glibc
import RingLink
import TransportSecurity

// Created once, in C_Initialize, and shared by the links of all slots. A slot that is opened later then needs neither
// the key file nor the name service, which the application may have lost by dropping privileges.

/// The configured nodes, and the application's identity towards them.
package struct RemoteNodes: Sendable {
    let dialers: [NodeDialer]
    /// One for each dialer.
    let requirements: [PolicyRequirement]

    /// Reads the application's certificate and starts to resolve the nodes' names. Does not connect.
    /// - Parameter mayStartThreads: If false, callers resolve names themselves, while no node is connected.
    /// - Throws: what is wrong with a file.
    package init(_ configuration: NodeLinkConfiguration, mayStartThreads: Bool = true)
        throws(TransportSetupError)
    {
        try self.init(configuration, mayStartThreads: mayStartThreads) {
            SystemCalls.addresses(host: $0.host, port: $0.port, passive: false)
        }
    }

    init(_ configuration: NodeLinkConfiguration, mayStartThreads: Bool, lookup: @escaping NodeName.Lookup)
        throws(TransportSetupError)
    {
        GuestOpenSSL.prepare()
        let identity = try ClientIdentity(configuration.identity)
        // Shuffled, because the order decides which of two equal nodes relays or confirms a search.
        let names = configuration.nodes.prefix(NodeLinkLimits.nodes).shuffled().map {
            NodeName($0, mayStartThreads: mayStartThreads, lookup: lookup)
        }
        dialers = names.map { .remote($0, identity) }
        requirements = names.map { _ in PolicyRequirement() }
        for name in names { name.refresh() }
        for name in names { name.resolveIfDeferred() }
        // A daemon may fork or change its root directory next, so a working name service is waited for.
        let end = RingClock.now() + NodeLinkLimits.setupNanoseconds
        while names.contains(where: { $0.isPending }), RingClock.now() < end {
            usleep(NodeLinks.pollMicroseconds)
        }
    }
}
