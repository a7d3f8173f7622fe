internal import ApplicationLink
internal import CCryptoki
internal import OperationWire
internal import TransportSecurity

// From the configuration to a network: the one place where both are known.

/// Initializes the library as its configuration says.
func initializeWithConfiguration(mayStartThreads: Bool) throws(Refusal) {
    guard (try? Library.entered()) == nil else { throw Refusal(CKR_CRYPTOKI_ALREADY_INITIALIZED) }
    let configuration = try ProviderConfiguration.load()
    let remote = try remoteNodes(configuration.nodes, mayStartThreads: mayStartThreads)
    try Library.start(configuration.settings) { inherited in
        let local = LocalNetwork(runDirectory: configuration.runDirectory, isQuiet: remote != nil)
        let network = ClusterNetwork(
            local: local, links: NodeLinks(remote, local: local.gateway), site: configuration.site,
            inherited: remote == nil ? nil : inherited)
        return Environment(transport: network, directorySource: network)
    }
}

private func remoteNodes(_ nodes: NodeLinkConfiguration?, mayStartThreads: Bool) throws(Refusal)
    -> RemoteNodes?
{
    guard let nodes else { return nil }
    do throws(TransportSetupError) {
        return try RemoteNodes(nodes, mayStartThreads: mayStartThreads)
    } catch {
        Notice.failure("\(error). C_Initialize fails until this is corrected.")
        throw Refusal(CKR_GENERAL_ERROR)
    }
}
