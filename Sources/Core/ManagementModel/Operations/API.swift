// The operations of the management API. Each file `API+Topic.swift` declares some and lists them in a group.

package enum API {
    package static let groups = [
        status, nodes, endpoints, migration, mechanisms, masterKeys, cryptography, partitions, recovery,
        sealing, cards,
        cardUpdates, accounts, controls, ceremonies,
    ]

    /// How long an HSM's response is awaited when the caller sets no timeout.
    package static let hsmTimeLimit = Duration.seconds(5)
}

/// Operations on one topic.
package struct OperationGroup: Sendable {
    /// The tag in the OpenAPI document. Client generators name their modules after it.
    package let tag: String
    package let operations: [any AnyOperation]

    package init(_ tag: String, _ operations: [any AnyOperation]) {
        self.tag = tag
        self.operations = operations
    }
}
