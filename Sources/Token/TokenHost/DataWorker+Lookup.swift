// Finds the handles of the objects that a request names.

import ClusterModel
import OperationWire
import PKCS11
import TokenOperations

extension DataWorker {
    /// The most handles that are kept; then all are found anew.
    private static let keptHandles: Int = 65_536

    /// The handle of an object in this process.
    func find(
        _ reference: ObjectReference, _ client: DataClient, _ absent: DataRefusal = .keyHandle
    ) throws -> ObjectHandle {
        guard case .clusterKey(let objectClass, let identifier) = reference else {
            return try usableHandle(of: ownObject(reference, client).owned)
        }
        guard let found = try tokenObject(objectClass, identifier) else { throw absent }
        return found
    }

    /// Finds a token object. Session objects must not match: they belong to other clients, who choose their CKA_ID.
    func tokenObject(_ objectClass: UInt64, _ identifier: [UInt8]) throws -> ObjectHandle? {
        let reference: ObjectReference = .clusterKey(objectClass: objectClass, identifier: identifier)
        let known: ObjectHandle? = service.handles.withLock { handles in
            handles[reference].flatMap { $0.isValid ? $0 : handles.removeValue(forKey: reference) }
        }
        if let known, known.isValid { return known }
        if known != nil { service.proofs.invalidate(identifier) }
        let objectClass: ObjectClass = ObjectClass(rawValue: UInt(objectClass))
        let replica: ObjectHandle? = try ownSession().session.findReplica(of: identifier, objectClass) {
            try tokenOperator().referencedOriginal(of: identifier, objectClass)
        }
        guard let found = replica else { return nil }
        // Without a policy there is no list of keys that would exclude the transport key.
        if service.policy == nil, found.identity[.label]?.hasPrefix(TokenOperator.transportLabel) == true {
            return nil
        }
        service.handles.withLock { handles in
            if handles.count >= Self.keptHandles { handles = [:] }
            handles[reference] = found
        }
        return found
    }
}
