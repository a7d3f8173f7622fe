import ClusterModel
import WireFormat

// Key ceremonies with split knowledge. The catalog records who has entered a component, never the component itself.

/// A key import for which each custodian enters one component.
package struct Ceremony: Hashable, Sendable, Codable {
    /// What is to be imported, and by whom.
    package struct Plan: Hashable, Sendable, Codable {
        package var algorithm: KeyAlgorithm
        package var custodians: [String]
        @Inlined package var parameters = MasterKeyParameters()
        /// The expected check value of the complete key.
        package var checkValue: [UInt8]?
        /// The name of a supplier's factory key; nil for a master key.
        package var supplier: String?

        package init(algorithm: KeyAlgorithm, custodians: [String]) {
            self.algorithm = algorithm
            self.custodians = custodians
        }

        var summary: String {
            let parts = [
                supplier.map { "the factory key \($0.quoted)" } ?? "a master key", "\(algorithm)",
                parameters.usage?.text ?? "default uses", "custodians \(custodians.joined(separator: "+"))",
                checkValue.map { "KCV \(Hex.encode($0).uppercased())" },
            ]
            return (parts + parameters.details).compactMap(\.self).joined(separator: ", ")
        }
    }

    package enum Step: Hashable, Sendable, Codable {
        case start(Plan)
        /// The requester has entered or replaced their component. `entry` identifies it in the nodes' memory.
        case enter(entry: Identifier128, checkValue: [UInt8])
        case finish(label: String, checkValue: String)
        case cancel
    }

    package enum State: String, Sendable { case open, completed, cancelled, expired }

    /// Also the request ID of the import.
    package var id: RequestID
    package var plan: Plan
    package var startedBy: String
    package var expiresAt: Int64
    /// The latest entry of each custodian.
    package var entries: [String: Identifier128] = [:]
    package var label: String?
    package var keyCheckValue: String?
    package var cancelledBy: String?

    static let limit = 32

    /// The actor of the import. No account can have this name.
    package static let actor = "key ceremony"

    package func state(at now: Int64) -> State {
        label != nil ? .completed : cancelledBy != nil ? .cancelled : now >= expiresAt ? .expired : .open
    }
}

extension Catalog {
    mutating func apply(_ step: Ceremony.Step, to id: RequestID, _ order: AccessOrder) throws(AccessRefusal) {
        var all = access.rules.ceremonies ?? []
        let actor = order.origin?.actor ?? ""
        switch (step, all.firstIndex { $0.id == id }) {
        case (.start(let plan), let index?):
            guard all[index].plan == plan else { throw .invalid("another ceremony has this ID") }
        case (.start(let plan), nil):
            if all.count >= Ceremony.limit {
                guard let oldest = all.firstIndex(where: { $0.state(at: order.at) != .open }) else {
                    throw .invalid("\(Ceremony.limit) ceremonies are open; cancel one")
                }
                all.remove(at: oldest)
            }
            all.append(
                Ceremony(
                    id: id, plan: plan, startedBy: actor, expiresAt: order.at &+ CatalogLimits.approvalSeconds
                ))
        case (_, nil): throw .invalid("no ceremony has the ID \(id)")
        case (.enter(let entry, _), let index?):
            let state = all[index].state(at: order.at)
            guard state == .open else { throw .invalid("the ceremony is \(state.rawValue)") }
            guard all[index].plan.custodians.contains(actor) else {
                throw .invalid("\(actor) is not a custodian of this ceremony")
            }
            all[index].entries[actor] = entry
        case (.finish(let label, let check), let index?):
            all[index].label = label
            all[index].keyCheckValue = check
        case (.cancel, let index?):
            guard all[index].label == nil else { throw .invalid("the ceremony is completed") }
            all[index].cancelledBy = all[index].cancelledBy ?? actor
        }
        access.rules.ceremonies = all
    }
}
