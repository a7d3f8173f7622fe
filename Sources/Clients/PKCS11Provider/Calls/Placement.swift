internal import CCryptoki
internal import ClusterModel
internal import OperationWire
internal import Synchronization

// A session object exists on the token hosts where it has been needed. Before a request goes to another host, the
// object and everything that it was made from are created there, one request each.

/// Whether a token host has the keys of a request.
enum Placement {
    /// Their references on that host.
    case complete([ObjectReference])
    /// The next object to create, and the operation that does it.
    case missing(SessionObject, Operation)
}

extension Library {
    func placement(of sources: [KeySource], on endpoint: Int, of view: DirectoryView) throws(Refusal)
        -> Placement
    {
        var references: [ObjectReference] = []
        for source in sources {
            switch source {
            case .token(let number):
                guard let reference = view.reference(to: number, on: endpoint) else { throw .keyHandle }
                references.append(reference)
            case .session(let object):
                let name = view.endpoints[endpoint].name
                if let reference = object.placements.withLock({ $0[name] }) {
                    references.append(reference)
                    continue
                }
                let recipe = object.recipe.withLock { $0 }
                let inputs = try placement(of: recipe.sources, on: endpoint, of: view)
                guard case .complete(let known) = inputs else { return inputs }
                guard let operation = recipe.operation(known) else { throw .keyHandle }
                readKeys.noteUse(of: object)
                noteTouch(endpoint, of: view, by: object.owner)
                return .missing(object, operation)
            }
        }
        return .complete(references)
    }

    /// Records the object that a successful reply names.
    func record(_ reply: OperationReply, as object: SessionObject, on endpoint: Int, of view: DirectoryView)
        throws(Refusal)
    {
        guard let reference = reply.body.objects.first else { throw .device }
        object.place(reference, on: view.endpoints[endpoint])
        object.isPackageDisputed.store(false, ordering: .relaxed)
    }

    /// Places a key on one token host and waits for that, for requests that are not routed.
    func reference(
        to source: KeySource, on endpoint: Int, of view: DirectoryView, until end: Int64
    ) throws(Refusal) -> ObjectReference {
        var mayLogIn = true
        while true {
            switch try placement(of: [source], on: endpoint, of: view) {
            case .complete(let references): return references[0]
            case .missing(let object, let operation):
                let reply = try exchange(
                    operation, session: object.owner, with: endpoint, of: view, until: end)
                // An older token host cannot decode the request.
                guard reply.number != 0 else { throw .unsupported }
                switch CK_RV(clamping: reply.returnValue) {
                case CKR_OK: try record(reply, as: object, on: endpoint, of: view)
                case CKR_USER_NOT_LOGGED_IN where mayLogIn && logInAgain(on: endpoint, of: view, until: end):
                    mayLogIn = false
                // An HSM has already accepted the wrapped key.
                case _ where reply.isModuleRejection: throw .disputedInput
                default:
                    var refusal = Refusal(reply)
                    refusal.concernsOneHSM = object.localRefusal(in: reply) != nil
                    throw refusal
                }
            }
        }
    }
}

extension OperationReply {
    /// Whether the HSM calls some input invalid.
    var isModuleRejection: Bool { origin == .module && CKR.blamesInput(returnValue) }
}
