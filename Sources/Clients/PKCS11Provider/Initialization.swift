internal import ApplicationLink
internal import CCryptoki
internal import OperationWire
internal import TransportSecurity

// From the configuration to a network: the one place where both are known.

/// Initializes the library as its configuration says.
func initializeWithConfiguration() throws(Refusal) {
    let configuration = try ProviderConfiguration.load()
    try Library.start(configuration.settings) { inherited throws(Refusal) in
        let local = LocalNetwork(
            runDirectory: configuration.runDirectory, isQuiet: configuration.nodes != nil)
        do throws(TransportSetupError) {
            return ClusterNetwork(
                local: local, links: try NodeLinks(configuration.nodes, local: local.gateway),
                site: configuration.site,
                inherited: configuration.nodes == nil ? nil : inherited)
        } catch {
            Notice.failure("\(error). C_Initialize fails until this is corrected.")
            throw Refusal(CKR_GENERAL_ERROR)
        }
    }
}
