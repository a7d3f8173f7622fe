import ClusterModel
import OperationWire
import PKCS11

// Serves session keys on a token that hides them from other sessions. A request runs in the session of its key, as the
// application's own call would on that HSM. What needs the keys of two sessions is left to another HSM.

extension DataWorker {
    /// Runs `body` with `ownSession` replaced by the session that can use the request's objects.
    func borrowingSession<Value>(
        for request: OperationRequest, _ client: DataClient, _ body: () throws -> Value
    )
        throws -> Value
    {
        guard let session = try sessionToBorrow(for: request, client) else { return try body() }
        borrowed = session
        defer { borrowed = nil }
        do {
            return try session.session.turn.take(body)
        } catch let error as PKCS11Error where error.returnValue == .operationActive {
            throw DataRefusal(.functionNotSupported, OperationReply.sessionInUse)
        }
    }

    /// The handle of a session object in the session that the request runs in.
    func usableHandle(of owned: DataClient.Owned) throws -> ObjectHandle {
        guard let borrowed, !borrowed.session.canUse(owned.handle) else { return owned.handle }
        guard let attributes = owned.publicKey else {
            throw DataRefusal(.functionNotSupported, OperationReply.separateSessions)
        }
        let template: Template = try DataTranslation.sessionObject(attributes)
        let copy: ObjectHandle = try create(template, attributes.flattened, in: borrowed).handles[0]
        borrowed.adopt([copy])
        return copy
    }

    /// A session for one multi-part operation, which ends when the session is released.
    func streamSession() throws -> DataSession { try borrowed ?? openSession() }

    private func sessionToBorrow(for request: OperationRequest, _ client: DataClient) throws -> DataSession? {
        guard client.hasHiddenObjects else { return nil }
        func borrow(_ session: DataSession) -> DataSession { DataSession(session.session.borrowed()) }
        func session(of owned: DataClient.Owned) throws -> DataSession? {
            guard let session = try ownSession().session.borrowed(for: owned.handle) else { return nil }
            return DataSession(session)
        }
        switch request.operation {
        case .streamUpdate(let number, _), .streamUpdateKey(let number, _), .streamEnd(let number, _):
            return client.stream(number)?.look { $0.isBorrowing ? borrow($0.session) : nil }
        // C_DigestKey may follow.
        case .streamBegin(_, .digest, _, _): return client.existingOwner(request.session)?.look(borrow)
        default: break
        }
        let objects: [DataClient.Owned] = request.operation.objects.compactMap(client.owned).filter(
            \.handle.isValid)
        if let fixed = objects.first(where: { $0.publicKey == nil }) { return try session(of: fixed) }
        switch request.operation {
        case .derive, .unwrap, .generateKey, .generateKeyPair, .createObject, .copyObject, .generatePackaged,
            .restore:
            return try owner(request.session, client).look(borrow)
        // All sessions of an application share one object for a token's public key.
        case .streamBegin: return objects.isEmpty ? nil : try openSession()
        default: return try objects.first.flatMap(session)
        }
    }
}
