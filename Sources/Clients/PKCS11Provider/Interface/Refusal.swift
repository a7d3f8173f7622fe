internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// Inside the provider a failed call is a thrown return value (PKCS#11 v2.40 §5.1); the exported functions
// turn it back into a number. Typed throws keep that free of allocation.

/// A return value other than CKR_OK.
struct Refusal: Error, Equatable {
    let code: CK_RV
    /// The cause, where the code does not tell it. It must hold no secret.
    let reason: String?
    /// Set if a call to the HSMs has failed. Decisions use this, because many failures share one code.
    var cause: CallError?

    var failure: CallFailure? { cause?.failure }
    /// The same call may succeed later, so the refusal says nothing about its object.
    var isTemporary: Bool { code == CKR_DEVICE_ERROR || code == CKR_DEVICE_MEMORY }
    /// Who gave the code; nil for this provider.
    var origin: OperationReply.Origin? { cause?.reply?.origin }

    init(_ code: CK_RV, _ reason: String? = nil) {
        self.code = code
        self.reason = reason
    }

    init(_ problem: ObjectProblem) { self.init(CK_RV(clamping: problem.returnValue), problem.reason) }

    /// For a token key whose entry in the directory lacks a use.
    init(forbiddenUseOf key: Directory.Key) {
        self.init(
            CKR_KEY_FUNCTION_NOT_PERMITTED,
            "key '\(key.label)' was not created with this use, or is not active; see 'hsmcluster keys show'")
    }

    /// Whether the application gets the same return value.
    static func == (left: Self, right: Self) -> Bool { left.code == right.code }

    static let arguments = Refusal(CKR_ARGUMENTS_BAD)
    static let parameter = Refusal(CKR_MECHANISM_PARAM_INVALID)
    static let notInitialized = Refusal(CKR_CRYPTOKI_NOT_INITIALIZED)
    static let sessionHandle = Refusal(CKR_SESSION_HANDLE_INVALID)
    static let objectHandle = Refusal(CKR_OBJECT_HANDLE_INVALID)
    static let keyHandle = Refusal(CKR_KEY_HANDLE_INVALID)
    static let operationMissing = Refusal(CKR_OPERATION_NOT_INITIALIZED)
    static let operationActive = Refusal(CKR_OPERATION_ACTIVE)
    static let notLoggedIn = Refusal(CKR_USER_NOT_LOGGED_IN)
    static let writeProtected = Refusal(CKR_TOKEN_WRITE_PROTECTED)
    static let readOnly = Refusal(CKR_SESSION_READ_ONLY)
    static let device = Refusal(CKR_DEVICE_ERROR)
    /// The same for every cause, so that it does not reveal which users exist.
    static let loginRejected = Refusal(
        CKR_PIN_INCORRECT,
        "the user or the password is wrong, or the user may not use this partition from this client; "
            + "the audit log has the cause")
    static let dataLength = Refusal(CKR_DATA_LEN_RANGE)
    static let unsupported = Refusal(CKR_FUNCTION_NOT_SUPPORTED)
}

/// Bounds that the provider publishes (docs/PKCS11.md).
enum ProviderLimits {
    /// The slot of the default partition.
    static let slot: CK_SLOT_ID = 1
    /// The most sessions of one application.
    static let sessions = 65_536
    /// The most session objects of one application.
    static let sessionObjects = 65_536
    /// The largest piece of a stream. A signature or digest with no more input than this is sent as one request.
    static let pieceBytes = 262_144
    /// The age at which a batch is sent with the next piece, so that a stopping node sees that the stream is in use.
    static let batchNanoseconds: Int64 = 500_000_000
    /// The most input of one stream that is kept, so that the stream can be replayed on another endpoint.
    static let replayBytes = 32 << 20
    /// The same for all streams of a slot together.
    static let totalReplayBytes = 128 << 20
    /// A duplicate stream may take this many times as long as its original, plus one deadline.
    static let duplicateSlowness = 3
    /// The most input of an operation that is replayed only because a step is late.
    static let quickReplayBytes = 16_384
    /// The most input of one call; longer data is taken in pieces where the function allows it.
    static let callBytes = 1 << 30
    /// The most attributes of a template.
    static let templateAttributes = 128
    /// Handles from here on are session objects; below are keys of the cluster, by their numbers.
    static let firstSessionObject: UInt64 = 1 << 41
    /// The most bytes of the configuration file.
    static let configurationBytes = 65_536
    /// How often somebody looks after the endpoints, in nanoseconds.
    static let attendNanoseconds: Int64 = 1_000_000
    /// How long a call that has nobody to wait for sleeps before it looks again, in nanoseconds.
    static let lookNanoseconds: Int64 = 2_000_000
    /// When a call begins to prepare for a failover.
    static let lateAfter = Duration.milliseconds(100)
    /// How often it then looks at the links and for a newer directory.
    static let reviewInterval = Duration.milliseconds(20)
    /// The most that one endpoint still has to be told; beyond that it goes with the session or the connection.
    static let untold = 4_096
    /// How much of that is told in one passing.
    static let toldAtOnce = 8
    /// How often such a request is repeated after it was lost, and how often the replies are read, in nanoseconds.
    static let tellRepetitions = 3
    static let confirmNanoseconds: Int64 = 20_000_000
    /// The most replies with objects that came too late, and how long each is waited for.
    static let lateReplies = 256
    static let latePatience = Duration.seconds(30)
    /// How long an answer is waited for that nobody needs.
    static let tellPatience = Duration.milliseconds(50)
    /// How long a call waits for one reply of a token host that passes a change on to the cluster.
    static let changeRequestTimeout: Duration = .seconds(1)
    /// How long the node of this machine may lag behind the cluster before a call ends all the same, in nanoseconds.
    static let directoryLagNanoseconds: Int64 = 5_000_000_000
    /// How long that takes as a rule; then other nodes are asked for theirs.
    static let usualLagNanoseconds: Int64 = 100_000_000
    /// How often a directory without a pulse page is looked at, in nanoseconds.
    static let directoryPollNanoseconds: Int64 = 200_000_000
}
