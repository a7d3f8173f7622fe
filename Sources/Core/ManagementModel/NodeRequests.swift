// Bodies of requests about the nodes of the cluster; as strict as the others (see CheckedBody.swift).

import ClusterModel

/// The body of POST /v1/nodes/transfer-leadership.
package struct TransferLeadership: CheckedBody {
    /// The node that shall lead; nil for whichever is best.
    package var to: NodeID?

    package enum CodingKeys: String, CodingKey, CaseIterable { case to }

    package init(to: NodeID? = nil) { self.to = to }
}

/// The body of POST /v1/nodes.
package struct AddNode: CheckedBody {
    /// The node's number.
    package var id: NodeID
    /// Where other nodes reach it, `host:port`.
    package var address: String
    /// Where clients reach its management API, `https://host:port`.
    package var api: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case id, address, api }

    /// Puts a request together. `validate` tells whether it is acceptable.
    package init(id: NodeID, address: String, api: String) {
        self.id = id
        self.address = address
        self.api = api
    }

    /// Throws `invalid-request` when a value is out of bounds.
    package func validate() throws(ManagementError) {
        guard id.rawValue > 0 else { throw .invalid("id is 0", "Use a number of 1 or higher.") }
        for (name, text) in [("address", address), ("api", api)] {
            guard (1...ManagementLimits.addressBytes).contains(text.utf8.count) else {
                throw .invalid(
                    "\(name) has \(text.utf8.count) bytes",
                    "Use an address of 1 to \(ManagementLimits.addressBytes) bytes.")
            }
        }
    }
}
