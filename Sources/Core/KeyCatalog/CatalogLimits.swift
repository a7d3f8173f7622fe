// One place for every bound of the catalog, so that a snapshot and a log entry stay within what a node can hold.

/// Bounds on what the catalog accepts.
package enum CatalogLimits {
    /// The longest key store name, in bytes.
    package static let nameBytes = 64
    /// The most key stores.
    package static let keyStores = 64
    /// The longest comment, in bytes.
    package static let commentBytes = 256
    /// The longest reason, in bytes; longer ones are cut.
    package static let reasonBytes = 1_024
    /// The most attempts of one operation.
    package static let attempts = 1_000
    /// The longest address, in bytes.
    package static let addressBytes = 300
    /// The most nodes.
    package static let nodes = 64
    /// The most former nodes that are remembered.
    package static let formerNodes = 256
    /// The most former nodes of which it is remembered where they were reached.
    package static let formerRecords = 16
    /// The most requests to hand leadership over that are remembered.
    package static let transfers = 32
    /// The most endpoints.
    package static let endpoints = 64
    /// The most mechanisms recorded for one endpoint.
    package static let mechanisms = 4_096
    /// The most keys that a refusal names.
    package static let labelsNamed = 8
}
