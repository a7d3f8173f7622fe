// The `importMasterKeys` rule. The API and PKCS#11 both ask here, before any key material leaves the node.

extension NodeConfiguration {
    /// - Parameter name: An API client or an application user; nil for a caller without a name.
    package func mayImportMasterKeys(_ name: String?) -> Bool {
        importers?.contains { $0 == name } ?? true
    }
}
