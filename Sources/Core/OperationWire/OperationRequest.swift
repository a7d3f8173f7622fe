// What an application asks of a token host: one whole operation in one message (C_SignInit and C_Sign, say), because
// the way there and back costs as much as many an operation. Only what cannot be held back in the provider goes
// there piece by piece, as a stream. Functions are those of PKCS#11 v2.40 §5.

import ClusterModel

/// A function that takes a key or a mechanism, and data.
package enum DataFunction: UInt8, Hashable, Sendable, CaseIterable {
    /// C_Sign.
    case sign = 1
    /// C_Verify; the signature is the request's second input.
    case verify
    /// C_SignRecover.
    case signRecover
    /// C_VerifyRecover; the input is the signature.
    case verifyRecover
    /// C_Encrypt.
    case encrypt
    /// C_Decrypt.
    case decrypt
    /// C_Digest; has no key.
    case digest
}

/// A stream's number, chosen by the client, unique among its open streams.
package typealias StreamNumber = UInt64

package enum Operation: Hashable, Sendable {
    /// A whole single-part operation. Replied to with `.bytes`; verify with `.none`.
    case data(
        DataFunction, key: ObjectReference?, WireMechanism, input: [UInt8], signature: [UInt8])
    /// Begins a multi-part operation.
    case streamBegin(StreamNumber, DataFunction, key: ObjectReference?, WireMechanism)
    /// The next piece. Replied to with `.bytes`, empty where the function gives no output here.
    case streamUpdate(StreamNumber, [UInt8])
    /// The next piece of a digest is this key's value (C_DigestKey).
    case streamUpdateKey(StreamNumber, ObjectReference)
    /// The end; `signature` for verify only. Replied to with `.bytes`. The stream is gone whatever the reply, unless
    /// that is
    /// CKR_BUFFER_TOO_SMALL: then there is more output than a reply holds, to be fetched with `streamRest`.
    case streamEnd(StreamNumber, signature: [UInt8])
    /// The next part of such output, as `.bytes`: `OperationLimits.dataBytes` of them as long as there is more.
    case streamRest(StreamNumber)
    /// Gives a multi-part operation up.
    case streamAbandon(StreamNumber)

    /// C_DeriveKey into a session object. Replied to with one handle.
    case derive(base: ObjectReference, WireMechanism, template: [WireAttribute])
    /// C_DeriveKey of a key that is only read: its CKA_VALUE is told, and it is destroyed at once. Replied to with
    /// `.attributes`.
    case deriveValue(base: ObjectReference, WireMechanism, template: [WireAttribute])
    /// C_WrapKey. Replied to with `.bytes`.
    case wrap(wrappingKey: ObjectReference, WireMechanism, key: ObjectReference)
    /// C_UnwrapKey into a session object. Replied to with one handle.
    case unwrap(
        unwrappingKey: ObjectReference, WireMechanism, wrapped: [UInt8], template: [WireAttribute])
    /// C_GenerateRandom. Replied to with `.bytes`.
    case randomBytes(count: UInt32)
    /// C_SeedRandom.
    case seedRandom([UInt8])

    /// C_GenerateKey of a session object. Replied to with one handle.
    case generateKey(WireMechanism, template: [WireAttribute])
    /// C_GenerateKeyPair of session objects. Replied to with two handles: public, private.
    case generateKeyPair(
        WireMechanism, publicTemplate: [WireAttribute], privateTemplate: [WireAttribute])
    /// Generates a session key that other token hosts can restore. The reply is `.packaged`, or `.handles` if the key
    /// cannot be wrapped. With `mayDefer` it is `.none` while the storage key is being generated: send it again.
    case generatePackaged(KeyGeneration, mayDefer: Bool)
    /// Restores a session key from its package. The reply is one handle, or CKR_FUNCTION_NOT_SUPPORTED if this HSM
    /// cannot restore it.
    case restore([UInt8])
    /// Encrypts the value of a private data object. The reply is `.bytes`, or `.none` while the storage key is being
    /// generated.
    case sealData([UInt8])
    /// Decrypts the value of a private data object. The reply is `.bytes`.
    case openData([UInt8])
    /// C_CreateObject of a session object. Replied to with one handle.
    case createObject(template: [WireAttribute])
    /// C_CopyObject into a session object. Replied to with one handle.
    case copyObject(ObjectReference, template: [WireAttribute])
    /// C_DestroyObject of a session object.
    case destroyObject(ObjectReference)
    /// C_GetAttributeValue. Replied to with `.attributes`, in the order asked for.
    case getAttributes(ObjectReference, types: [UInt64])
    /// C_SetAttributeValue of a session object. If it has a package, the reply is the new one as `.bytes`.
    case setAttributes(ObjectReference, template: [WireAttribute])
    /// C_GetObjectSize. Replied to with `.number`.
    case objectSize(ObjectReference)

    /// Logs the client in. The password is never passed on to the HSM. Both sides wipe it after use.
    /// It also permits one operation with a CKA_ALWAYS_AUTHENTICATE key in the request's session.
    case logIn(user: [UInt8], password: [UInt8])
    /// Logs the client out; its private session objects are destroyed.
    case logOut
    /// Destroys the session objects and streams of the request's session (C_CloseSession).
    case closeSession
    /// Asks the cluster to make, change or destroy a token object. Replied to with the numbers of the objects as
    /// `.handles`, or with `.none` as long as the end is not known.
    case objects(RequestID, ObjectRequest)
    /// Asks the cluster to keep a key whose value is that of a session object of this token host. Replied to as
    /// `objects`.
    case keep(RequestID, ApplicationKey, ObjectReference)
    /// Derives cards' keys from the master key with this CKA_ID. For the node only. Replied to with `.derived`, in the
    /// same order, or with the first failure.
    case diversify(identity: [UInt8], algorithm: KeyAlgorithm, [DiversificationRequest], reveals: Bool)
    /// One page of the object list of the user's partition, as `.bytes`. Later pages belong to the same list as page 0.
    case listObjects(page: UInt32)
    /// One page of a partition's object list without its private objects, as `.bytes`. It needs no login. A client that
    /// does not belong to the partition gets only the header. Pages of different lists fail the list's checksum.
    case listPublicObjects(slot: SlotNumber, page: UInt32)
    /// Which applications are connected. Replied to with `.bytes`, a list of `ClientReport`.
    case clients
    /// The client no longer waits for this request. Its session objects and its stream are released, whether it has
    /// finished or not. Older token hosts ignore this.
    case cancel(request: UInt64)
    /// A hash that identifies the value of a session key that comes from a master key. Replied to with `.bytes`.
    /// The alternative is for a key with which an HSM computes neither an encryption nor an HMAC.
    case fingerprint(ObjectReference, isAlternative: Bool = false)
    /// Returns the receipt of a result that differs from another HSM's, or that no other HSM has confirmed.
    case reportResult(receipt: [UInt8], isDisputed: Bool)
    /// Needs no login. Older token hosts ignore it.
    case report(ProviderReport)
}

extension Operation {
    /// It creates session objects or a stream, which occupy the HSM until they are released.
    package var allocates: Bool {
        switch self {
        case .derive, .unwrap, .generateKey, .generateKeyPair, .generatePackaged, .restore, .createObject,
            .copyObject, .streamBegin:
            true
        default: false
        }
    }
}

/// An operation and who waits for it until when.
package struct OperationRequest: Hashable, Sendable {
    /// The part of a request in a call that goes to several HSMs.
    package enum CheckRole: UInt32, Hashable, Sendable {
        case original = 1
        /// Does not count as another use of the key.
        case repetition
    }

    /// Unique among the client's requests to this token host; the reply repeats it.
    package var number: UInt64
    /// The application's session (the provider's handle): owner of session objects and streams.
    package var session: UInt64
    /// How long the caller waits from now, in milliseconds. What has not begun by then is dropped.
    package var deadlineMilliseconds: UInt32
    /// The most bytes of output that the caller takes.
    package var outputLimit: UInt32
    /// What to do.
    package var operation: Operation
    /// Set if the caller compares the result with that of another HSM.
    package var check: CheckRole?
    /// The caller understands `OperationReply.publicKey`.
    package var takesPublicKey: Bool = false

    package init(
        number: UInt64, session: UInt64, deadlineMilliseconds: UInt32,
        outputLimit: UInt32 = UInt32(OperationLimits.dataBytes), operation: Operation, check: CheckRole? = nil
    ) {
        self.check = check
        self.number = number
        self.session = session
        self.deadlineMilliseconds = deadlineMilliseconds
        self.outputLimit = outputLimit
        self.operation = operation
    }

    /// Overwrites the password and whatever else may be secret in it (data, templates) with zeros, as far as
    /// this value is the only holder of those bytes.
    package mutating func wipe() {
        switch operation {
        case .logIn(let user, var password):
            operation = .logIn(user: user, password: [])
            password.wipe()
        case .data(let function, let key, let mechanism, var input, let signature):
            operation = .data(function, key: key, mechanism, input: [], signature: signature)
            input.wipe()
        case .streamUpdate(let stream, var piece):
            operation = .streamUpdate(stream, [])
            piece.wipe()
        case .createObject(var template):
            operation = .createObject(template: [])
            template.wipe()
        case .sealData(var value):
            operation = .sealData([])
            value.wipe()
        case .seedRandom(var seed):
            operation = .seedRandom([])
            seed.wipe()
        default: break
        }
    }
}

extension [WireAttribute] {
    /// Overwrites all values with zeros, as far as this array is their only holder; then it is empty.
    package mutating func wipe() {
        for index in indices {
            // Taken out first: a value that is held twice would be copied, and the copy overwritten.
            switch self[index].value {
            case .bytes(var bytes):
                self[index].value = .bytes([])
                bytes.wipe()
            case .template(var nested):
                self[index].value = .bytes([])
                nested.wipe()
            }
        }
        self = []
    }
}
