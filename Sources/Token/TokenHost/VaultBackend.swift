import ClusterModel
import PKCS11
import SoftwareVault
import TokenHostLink

// A token host without a module: it serves the vault of the software key store. What makes token hosts fit for secrets
// (no core dumps, a socket for this user only, a process that is replaced when it hangs) serves here as well. There is
// nothing to log
// in to: the passphrase is read when a key is first needed, and a wrong one is told to whoever asked.

/// The vault behind the machinery of a token host.
package final class VaultBackend: EndpointBackend {
    private let vault: SoftwareVault

    /// A vault whose passphrase is in `source`.
    package init(source: TokenHostLink.PINSource) {
        let reader = PINReader(source: source, what: "passphrase", hasLines: true)
        vault = SoftwareVault(
            .init(
                fingerprint: { reader.fingerprint() },
                read: { () throws(EndpointFailure) -> SecretBytes in try reader.read() },
                readStored: { () throws(EndpointFailure) -> SecretBytes in try reader.stored() }))
    }

    /// The vault is always there.
    package func open() throws(EndpointFailure) -> TokenDescription { Self.description }

    /// The vault is always there.
    package func inspect() throws(EndpointFailure) -> TokenDescription { Self.description }

    /// Nobody logs in to a vault.
    package func logIn(_ pin: borrowing SecretBytes) throws(EndpointFailure) {}

    /// A performer for one thread.
    package func makePerformer() throws(EndpointFailure) -> any EndpointPerformer { Performer(vault) }

    /// Keeps everything: the process ends soon.
    package func close() {}

    private static let description = TokenDescription(
        label: EndpointName.vault.rawValue, serialNumber: "", manufacturer: "HSMCluster",
        model: "software key store", mechanisms: [], isLoggedIn: true)

    private final class Performer: EndpointPerformer {
        private let vault: SoftwareVault

        init(_ vault: SoftwareVault) { self.vault = vault }

        func isLoggedIn() throws(EndpointFailure) -> Bool { true }

        func perform(_ request: EndpointRequest) throws(EndpointFailure) -> EndpointReply {
            guard case .vault(let request) = request else {
                throw EndpointFailure(.invalidRequest, detail: "the software key store is not a token")
            }
            return try vault.perform(request)
        }
    }
}
