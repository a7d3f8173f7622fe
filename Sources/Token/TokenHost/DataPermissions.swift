import ClusterModel
import OperationWire

// What an application may do where users are configured (PKCS#11 v2.40 §2.4). Without a login it has the random
// generator, digests and public objects: session objects of its own that are not private. All keys of the cluster are
// private.

extension DataClient {
    /// Whether whoever has logged in, or nobody, may do something that involves private objects.
    func checkPermission(for operation: OperationWire.Operation) throws(DataRefusal) {
        let role = role
        guard role != .user else { return }
        guard role != nil else { throw DataRefusal(.userNotLoggedIn) }
        guard role == .observer else {
            if operation.managesTokenObjects {
                throw DataRefusal(
                    .actionProhibited,
                    "the user's role is use-only, which may not create, change, export or destroy token objects"
                )
            }
            return
        }
        switch operation {
        case .getAttributes, .listObjects, .objectSize, .data(.verify, key: _, _, input: _, signature: _),
            .streamBegin(_, .verify, key: _, _):
            return
        default: throw .observer
        }
    }

    func isAboutPrivateThings(_ operation: OperationWire.Operation) -> Bool {
        switch operation {
        // What all applications see is changed by users only.
        case .objects, .keep: true
        case .sealData, .openData, .listObjects: true
        default: operation.objects.contains(where: isPrivate) || operation.privacyOfMade.contains(true)
        }
    }

    /// One that is not there (any more) is missing, not hidden.
    func isPrivate(_ object: ObjectReference) -> Bool {
        switch object {
        case .clusterKey: true
        case .hostObject: owned(object)?.isPrivate ?? false
        }
    }
}

extension OperationWire.Operation {
    /// Whether it creates, changes, copies, exports or destroys a token object.
    fileprivate var managesTokenObjects: Bool {
        switch self {
        case .objects, .keep, .sealData, .copyObject(.clusterKey, _), .wrap(_, _, key: .clusterKey): true
        default: false
        }
    }
}
