// Requests about shared key stores and about the objects that other applications have on an HSM.

import ClusterModel

/// Declares endpoints as paths to one vendor-replicated key store.
package struct ShareEndpoint: CheckedBody {
    /// Nil withdraws the declaration.
    package var store: String?
    /// Further endpoints that the same change applies to.
    @JSONMember<Format.OrEmpty<[EndpointName]>> package var with: [EndpointName]

    package enum CodingKeys: String, CodingKey, CaseIterable { case store, with }

    package init(store: String?, with: [EndpointName]) {
        self.store = store
        self.with = with
    }

    package func validate() throws(ManagementError) {
        guard store.map(SiteName.isValid) != false, with.count < 64, with.allSatisfy(\.isAcceptable) else {
            throw .invalid(
                "the name of the store or the list of endpoints is not valid",
                "Name at most 64 endpoints. A name has 1 to 32 lower-case letters, digits and '-'.")
        }
    }
}

/// The objects of an application that have one class, label and CKA_ID. There is usually one.
package struct TokenObject: Hashable, Sendable, Codable {
    /// In the order of the CKO_ numbers.
    package enum Kind: String, Hashable, Sendable, Codable, CaseIterable {
        case data, certificate
        case publicKey = "public-key"
        case privateKey = "private-key"
        case secretKey = "secret-key"
        /// Any other class, such as a vendor's.
        case other

        package var objectClass: UInt64 { UInt64(Self.allCases.prefix { $0 != self }.count) }

        package init(objectClass: UInt64) {
            self = Self.allCases.first { $0.objectClass == objectClass } ?? .other
        }
    }

    /// What an adoption or a hand-over does with the object, or would do.
    package enum Action: String, Hashable, Sendable, Codable, CaseIterable {
        case create, update, none
    }

    package var type: Kind
    package var label: String
    /// CKA_ID in hexadecimal.
    package var id: String
    /// Whether the cluster was shown to have the same key or value.
    package var adopted: Bool
    /// The number of the cluster's object that has this type, label and CKA_ID but another value.
    package var differsFrom: UInt64?
    /// False if it is unknown whether the cluster's object of this name is the same.
    package var compared: Bool?
    /// The endpoints with a verified replica, after a key was adopted.
    package var replicas: [EndpointName]?
    package var action: Action?
    package var differences: [ObjectDifference]?
    /// The check value of a master key, or why an object is left out or stays on one HSM.
    package var detail: String?
    /// Set in a survey if several objects have this type, label and CKA_ID.
    package var count: Int?

    package init(type: Kind, label: String, id: String, adopted: Bool) {
        self.type = type
        self.label = label
        self.id = id
        self.adopted = adopted
    }

    package init(_ object: ForeignObject) {
        self.init(
            type: Kind(objectClass: object.objectClass), label: object.name.label,
            id: Hex.encode(object.name.identity), adopted: false)
    }

    package var name: ForeignObject {
        ForeignObject(
            objectClass: type.objectClass, name: ForeignKey(label: label, identity: Hex.decode(id) ?? []))
    }

    package func validate() throws(ManagementError) {
        guard max(label.utf8.count, id.utf8.count / 2) <= EndpointLimits.attributeBytes,
            id.isEmpty || Hex.decode(id) != nil
        else {
            throw .invalid(
                "the label or the ID is not valid",
                "Send them as the list of the endpoint's objects shows them.")
        }
    }
}

/// Makes another application's object an object of the cluster.
package struct AdoptObject: CheckedBody {
    package var type: TokenObject.Kind
    package var label: String
    package var id: String
    /// Accept a key that cannot be replicated.
    @JSONMember<Format.OrEmpty<Bool>> package var allowSingleReplica: Bool
    /// Accept that a different object outside the default partition has this label and CKA_ID.
    package var allowSameName: Bool?

    /// Nil for the default partition, in which case master keys are rejected.
    package var partition: String?
    package var dryRun: Bool?
    /// The request ID of the `BeginAdoption` that covers this object.
    package var adoption: RequestID?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case type, label, id, allowSingleReplica, allowSameName, partition, dryRun, adoption
    }

    package init(_ object: TokenObject, allowSingleReplica: Bool) {
        (type, label, id) = (object.type, object.label, object.id)
        self.allowSingleReplica = allowSingleReplica
    }

    package var object: TokenObject { TokenObject(type: type, label: label, id: id, adopted: false) }

    package func validate() throws(ManagementError) { try object.validate() }
}
