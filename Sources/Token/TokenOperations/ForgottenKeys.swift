// Keys that an earlier catalog of the cluster knew and this one does not: they were made after the backup that the
// cluster began from. The token still has the value and what the key may do. How an application called it, and the
// public half of a pair, were in the catalog alone.

import ClusterModel
import PKCS11

extension TokenOperator {
    private static var unknownLength: EndpointFailure {
        EndpointFailure(.keyMismatch, detail: "the token does not report the key length")
    }

    /// The key as if an application brought it along, and its value wrapped for each destination.
    func packageForgotten(
        _ forgotten: ForeignKey, challenge: [UInt8], for destinations: [TransportPublicKey]
    ) throws -> PackagedObject {
        let object = try forgottenObject(forgotten)
        let (key, kind) = try describe(object, forgotten.label, destinations)
        guard key.lacksLength != true else { throw Self.unknownLength }
        // The node may be of a version that knows only the usual proof.
        return try firstProved(among: [key] + key.proofChoices.filter { $0 != key }) { key in
            var packaged: PackagedObject = try package(
                object, kind,
                ObjectPackaging(object: 0, key: key, challenge: challenge, destinations: destinations))
            packaged.key = key
            return packaged
        }
    }

    /// - Parameter destinations: Nil for a key that cannot be wrapped, and whose length may thus stay unknown.
    func describe(
        _ object: ObjectHandle, _ label: String,
        _ destinations: @autoclosure () throws -> [TransportPublicKey]?
    ) throws -> (ApplicationKey, ApplicationKey.Kind) {
        let attributes = try session.attributes(of: object, ObjectLimits.described)
        guard let type = attributes[.keyType], let kind = ApplicationKey.Kind(keyType: UInt64(type.rawValue))
        else { throw EndpointFailure(.keyMismatch, detail: "keys of this type cannot be copied") }
        var template: [ObjectAttribute] = [
            ObjectAttribute(
                CKA.CLASS, number: kind.isPair ? CKO.PRIVATE_KEY : CKO.SECRET_KEY),
            ObjectAttribute(CKA.KEY_TYPE, number: kind.keyType), ObjectAttribute(CKA.TOKEN, true),
            ObjectAttribute(CKA.PRIVATE, true), ObjectAttribute(CKA.SENSITIVE, true),
            // A token says true wherever others may copy from; what the application had asked for is not known.
            ObjectAttribute(CKA.EXTRACTABLE, false), ObjectAttribute(CKA.LABEL, Array(label.utf8)),
        ]
        let uses = kind.uses.map { AttributeType(rawValue: UInt($0)) }
        let permitted = try session.attributes(of: object, uses)
        for (number, use) in zip(kind.uses, uses) {
            template.append(ObjectAttribute(number, permitted[AttributeKey<Bool>(use)] == true))
        }
        var key = ApplicationKey(mechanism: kind.generation, template: template, publicTemplate: nil)
        key.isImported = true
        if kind.hasLengthAttribute {
            var length: UInt? = attributes[.valueLength].flatMap { $0 == 0 ? nil : $0 }
            if length == nil, let destinations = try destinations() {
                length = try measureLength(of: object, type, key, destinations)
            }
            if let length {
                key.template.append(ObjectAttribute(CKA.VALUE_LEN, number: UInt64(length)))
            } else {
                key.lacksLength = true
            }
        }
        return (key, kind)
    }

    /// SoftHSM does not report the length of a key that was unwrapped, and opencryptoki not that of one that was
    /// created from its value. Nil if the HSM refuses to wrap the key.
    private func measureLength(
        of object: ObjectHandle, _ type: KeyType, _ key: ApplicationKey, _ destinations: [TransportPublicKey]
    ) throws -> UInt? {
        for destination in destinations {
            // Key wrap adds 8 bytes to whole blocks of 8, which AES keys are and nearly all others.
            let package: WrappedKey? = try unlessPolicyRefuses { try export(object, key, for: destination) }
            if let package, package.showsLength { return UInt(package.encryptedKey.count) - 8 }
        }
        guard let wrapped = try unlessPolicyRefuses({ try wrapDirectly(object, for: transportKey()) }) else {
            return nil
        }
        let copy: ObjectHandle = try unwrap(
            wrapped, template: DerivedTemplate.unreadable(type), secretBytes: nil)
        guard let length = try withTemporary(copy, { try session.attribute(.valueLength, of: $0) }),
            length > 0
        else { throw Self.unknownLength }
        return length
    }

    /// The key with this label and CKA_ID.
    private func forgottenObject(_ forgotten: ForeignKey) throws -> ObjectHandle {
        let found = try replicas(of: forgotten.identity, [.secretKey, .privateKey])
        guard
            let object = try found.first(where: {
                try session.attribute(.label, of: $0).map(ReplicaLabel.original) == forgotten.label
            }) ?? referencedOriginals(listedAs: forgotten, [.secretKey, .privateKey]).first
        else {
            throw EndpointFailure(
                .keyNotFound, detail: "no key labelled '\(forgotten.label)' with that CKA_ID")
        }
        return object
    }
}
