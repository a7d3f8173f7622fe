// Log commands with which an application's objects move from a token into a partition, and back to a token.

import ClusterModel

package enum MigrationCommand: Hashable, Sendable, Codable {
    /// Approves the adoption of all objects on a token at once.
    case beginAdoption(EndpointName, TokenAdoption)
    /// Take over a certificate, a public key or a data object.
    case adoptObject([ObjectAttribute], ObjectOrder, from: EndpointName)
    /// Give an object attributes that its original has. `Catalog.updatable` selects them.
    case updateKey(OperationID, [ObjectAttribute], from: EndpointName)
    case updateObject(number: UInt64, [ObjectAttribute], from: EndpointName)
    case markUnexportable(OperationID)
    /// Makes a token object the original of a key that has no replica left. The leader then copies and verifies it.
    case setOriginal(OperationID, ManagedKey.AdoptedFrom)
    /// Drains the endpoint. With a definition, it is added first.
    case beginHandOver(EndpointName, HandOver, EndpointDefinition?, RequestID)
    /// The token has every object of the partition. Its replicas no longer count and may be destroyed.
    case beginErasure(EndpointName)
    case finishHandOver(EndpointName)

    var description: CommandDescription {
        let version: UInt64 = NativeRequest.version
        switch self {
        case .beginAdoption(let name, let adoption):
            return .init("endpoint.adopt", version: version, .byState, .rule(.import, "Adopt ")) {
                "all objects on \(name) into partition \($0.partitions.name(of: adoption.partition))"
                    + (adoption.allowsSingleReplica ? ", even with a single replica" : "")
            }
        case .adoptObject(let attributes, let order, let name):
            return .init("object.adopt", version: version, .byState, .exempt("holds no secret key")) {
                $0.subject(ofCreating: attributes, order) + ", on \(name)"
            }
        case .updateKey(let operation, let attributes, let name):
            let isWidening: Bool = attributes.flag(CKA.EXTRACTABLE)
            return .init(
                "object.update", version: version, .byState,
                isWidening ? .rule(.keyAccess, "Update ") : .exempt("widens no access")
            ) {
                "\($0.keys[operation].map($0.quotedName) ?? "key") (\(operation)) from its original on \(name): "
                    + Self.names(of: attributes)
            }
        case .updateObject(let number, let attributes, let name):
            return .init("object.update", version: version, .byState, .exempt("holds no secret key")) {
                "\(number), \($0.objectName(number)) from its original on \(name): \(Self.names(of: attributes))"
            }
        case .setOriginal(let operation, let source):
            return .init(
                "object.update", version: version, .byState, .exempt("only the same key is accepted")
            ) {
                "\($0.keys[operation].map($0.quotedName) ?? "key") (\(operation)) gets a replica from \(source.endpoint)"
            }
        case .markUnexportable: return .internalStep(version: version)
        case .beginHandOver(let name, let handOver, let definition, _):
            func subject(_ catalog: Catalog) -> String {
                "all keys and objects of partition \(catalog.partitions.name(of: handOver.partition)) to HSM \(name)"
                    + (definition.map { " (\($0.summary))" } ?? "")
                    + (handOver.ignored.isEmpty
                        ? "" : ", ignoring \(handOver.ignored.joined(separator: ", "))")
            }
            return .init(
                "endpoint.hand-over", version: version, .byState,
                .computed { catalog in
                    // It does what each of these rules guards, and administrators approve all of them.
                    let rule: ApprovalAction? = [.keyAccess, .endpointRemoval, .endpointAddition].first {
                        $0.isRequired(by: catalog.access.rules.approvals)
                    }
                    return .approval(
                        rule ?? .keyAccess,
                        "Hand over \(subject(catalog)), and remove that HSM from the cluster")
                }, subject: subject)
        case .beginErasure(let name):
            return .init(
                "endpoint.hand-over-erase", version: version, .byState, .exempt("the hand-over is approved")
            ) {
                _ in "\(name)"
            }
        case .finishHandOver(let name):
            return .init(
                "endpoint.handed-over", version: version, .byState, .exempt("the hand-over is approved")
            ) {
                _ in "\(name)"
            }
        }
    }

    private static func names(of attributes: [ObjectAttribute]) -> String {
        attributes.map { CKA.name(of: $0.type) ?? "0x" + String($0.type, radix: 16) }.joined(separator: ", ")
    }
}

/// An operator's permission to adopt the objects of one token without a further approval for each.
package struct TokenAdoption: Hashable, Sendable, Codable {
    package static let lifetimeSeconds: Int64 = 86_400

    package var id: RequestID
    package var partition: SlotNumber
    package var actor: String?
    package var allowsSingleReplica: Bool
    /// Seconds since 1970.
    package var expiresAt: Int64

    package init(
        id: RequestID, partition: SlotNumber, actor: String?, allowsSingleReplica: Bool, at time: Int64
    ) {
        self.id = id
        self.partition = partition
        self.actor = actor
        self.allowsSingleReplica = allowsSingleReplica
        expiresAt = time + Self.lifetimeSeconds
    }
}

/// The approved terms of a hand-over that is under way.
package struct HandOver: Hashable, Sendable, Codable {
    /// The `EndpointRecord.reason` after its end.
    package static let finishedReason: String = "handed over to an application"

    package var partition: SlotNumber
    /// The kinds of difference that the operator accepts, in order.
    package var ignored: [String]
    /// Set once the cluster's objects on the token may be destroyed.
    package var isErasing: Bool = false

    package init(partition: SlotNumber, ignored: [String]) {
        self.partition = partition
        self.ignored = ignored
    }
}
