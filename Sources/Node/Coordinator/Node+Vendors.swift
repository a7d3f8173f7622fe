import ClusterConfiguration
import ClusterModel
import KeyCatalog
import NodeCore

// An endpoint's vendor decides what its vendor-defined mechanism numbers mean.

extension Node {
    /// Nil if only the files of other nodes describe the endpoint, and none of them has reported its vendor.
    func vendor(of name: EndpointName) -> String? {
        configuredVendors(of: name).first
            ?? catalog.endpoints[name]?.definition.map {
                NodeConfiguration.Endpoint(name, $0).effectiveVendor
            }
    }
}
