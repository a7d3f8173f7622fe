import ClusterModel
import OperationWire
import PKCS11
import TokenOperations

// Some HSMs refuse a key that both wraps and decrypts, although the cluster's defaults give a session key both uses.
// The copy on such an HSM does without one of them, but only for as long as the key has the other.

/// CKA_WRAP or CKA_DECRYPT of a session key that has this use only by default.
struct ExpendableUse {
    let type: UInt64
    /// The copy on this HSM lacks it.
    var isWithheld: Bool

    private var otherType: UInt64 { type == CKA.WRAP ? CKA.DECRYPT : CKA.WRAP }

    /// The provider takes a request that needs the withheld use to another HSM.
    func check(_ role: KeyRole, in operation: OperationWire.Operation) throws(DataRefusal) {
        guard isWithheld else { return }
        let isNeeded: Bool =
            switch (role, operation) {
            case (.key(let use, _), _): use == type
            case (_, .copyObject(_, let changes)), (_, .setAttributes(_, let changes)):
                changes.flattened.flag(type) && changes.flattened.value(otherType) != [0]
            default: false
            }
        if isNeeded { throw .notPermitted(OperationReply.withheldUse) }
    }

    func report(in results: inout [OperationReply.AttributeResult]) {
        for index in results.indices where isWithheld && results[index].type == type {
            results[index] = .init(type: type, value: [1], isSensitive: false)
        }
    }

    /// Calls `body` to modify or copy the key, and grants or withholds this use if the other one changes.
    /// - Returns: This use afterwards; nil once the application has named it.
    func changing(_ changes: Template, by body: (Template) throws -> Void) throws -> ExpendableUse? {
        func value(_ type: UInt64) -> Bool? { changes[AttributeKey<Bool>(AttributeType(UInt(type)))] }
        guard value(type) == nil, value(otherType) == !isWithheld else {
            try body(changes)
            return value(type) == nil ? self : nil
        }
        let switched: Template = changes.adding([ObjectAttribute(type, isWithheld)])
        if try unlessPolicyRefuses({ try body(isWithheld ? switched : changes) }) != nil {
            return ExpendableUse(type: type, isWithheld: false)
        }
        try body(isWithheld ? changes : switched)
        return ExpendableUse(type: type, isWithheld: true)
    }
}

extension DataWorker {
    /// Calls `body` to modify or copy an object.
    /// - Returns: `DataClient.Owned.expendableUse` of the result.
    func applying(_ changes: Template, to owned: DataClient.Owned?, by body: (Template) throws -> Void) throws
        -> ExpendableUse?
    {
        // Among HSMs of one make, no other would serve the use that this one withholds.
        if let use = owned?.expendableUse, templateDefaults != nil {
            return try use.changing(changes, by: body)
        }
        try body(changes)
        return nil
    }
}
