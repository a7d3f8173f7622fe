import ClusterModel
import OperationWire
import PKCS11Provider

// A token host and its HSM, as one client sees them. The replies and their origins follow `DataWorker` in TokenHost.
// This file has the state and the checks around an operation.

// Sendable: a simulation runs on one thread.
final class ModelTokenHost: HostRoute, @unchecked Sendable {
    struct Key {
        var value: UInt64 = 0
        var comesFromMasterKey = false
        var hasFingerprint = false
    }

    /// The session and the request that have created an object or a stream.
    struct Owner {
        let session: UInt64
        let request: UInt64
    }

    struct Rejection: Error {
        var reply: OperationReply

        init(_ reply: OperationReply) { self.reply = reply }

        init(_ value: UInt64, from origin: OperationReply.Origin, reason: String? = nil) {
            reply = OperationReply(number: 0, returnValue: value, origin: origin)
            reply.reason = reason
        }
    }

    /// What is lost with the process.
    struct Memory {
        var isLoggedIn = false
        var objects: [UInt64: (key: Key, owner: Owner)] = [:]
        var lastHandle: UInt64 = 0
        var streams: [StreamNumber: ModelStream] = [:]
        var cancelledRequests: Set<UInt64> = []
        /// The number of the request that has closed each session.
        var closedSessions: [UInt64: UInt64] = [:]
        var forwardedChanges: Set<RequestID> = []
    }

    static let password = Array("secret".utf8)

    let address: HostAddress
    let catalog: ModelCatalog
    let monitor: CallMonitor
    var memory = Memory()
    var failures: [FailureKind] = []
    var isNextProofLate = false
    /// The process has crashed, and its replacement is not ready yet.
    var isStarting = false
    var saturatedUntil: Int64 = 0
    /// Differs between token hosts, so that a handle or a receipt of another one is rejected.
    private(set) var incarnation: UInt64
    private let cluster: any ModelCluster

    init(_ address: HostAddress, _ cluster: any ModelCluster, _ catalog: ModelCatalog, _ monitor: CallMonitor)
    {
        (self.address, self.cluster, self.catalog, self.monitor) = (address, cluster, catalog, monitor)
        incarnation = UInt64(address.hsm << 40 | address.node << 32 | 1)
    }

    var holdsSessionState: Bool { !memory.objects.isEmpty || !memory.streams.isEmpty }
    var receipt: [UInt8] { ToyCryptography.bytes(incarnation) }

    func has(_ failure: FailureKind) -> Bool { failures.contains(failure) }

    func restart() { (memory, incarnation) = (Memory(), incarnation + 1) }

    func release(where isReleased: (Owner) -> Bool = { _ in true }) {
        memory.objects = memory.objects.filter { !isReleased($0.value.owner) }
        memory.streams = memory.streams.filter { !isReleased($0.value.owner) }
    }

    func logOut() {
        memory.isLoggedIn = false
        release()
    }

    /// Whether the request calls the module, and is not completed or rejected before that.
    func reachesHSM(_ request: OperationRequest) -> Bool {
        request.operation.usesHSM && (try? admit(request)) != nil
    }

    /// - Parameter hasDeviceError: The HSM fails this one request.
    func serve(_ request: OperationRequest, hasDeviceError: Bool) -> OperationReply {
        let operation = request.operation
        let stream = operation.continuedStream.flatMap { memory.streams[$0] }
        let isCompared = stream?.isCompared ?? (request.check != nil)
        if isCompared, has(.overload) { return .overloadNotice(number: request.number) }
        do {
            let keys = try admit(request)
            if operation.usesHSM { try checkHSM(for: operation, stream, hasDeviceError: hasDeviceError) }
            var reply = try perform(request, key: keys.first ?? Key())
            let hasResult = operation.givesResult || stream != nil
            if hasResult, isCompared { reply.receipt = receipt }
            if hasResult, (stream?.key ?? keys.first)?.comesFromMasterKey == true, reply.body != .bytes([]),
                !isCompared || stream?.isConfirmed == false
            {
                try proveMasterKey(isCompared: isCompared)
            }
            return reply
        } catch {
            // An error ends a stream, except that the key of C_DigestKey is looked up before the step begins.
            if let number = operation.continuedStream, (try? admit(request)) != nil {
                memory.streams[number] = nil
            }
            var reply = error.reply
            if !reply.isCrashNotice { reply.number = request.number }
            return reply
        }
    }

    /// Makes the token host's own checks, and returns the keys of the request.
    private func admit(_ request: OperationRequest) throws(Rejection) -> [Key] {
        let operation = request.operation
        if operation.allocates,
            memory.cancelledRequests.contains(request.number)
                || request.number < memory.closedSessions[request.session] ?? 0
        {
            throw Rejection(CKR.SESSION_CLOSED, from: .tokenHost)
        }
        guard memory.isLoggedIn || !operation.needsLogin else {
            throw Rejection(CKR.USER_NOT_LOGGED_IN, from: .tokenHost)
        }
        if case .keep(let id, _, _) = operation, memory.forwardedChanges.contains(id) { return [] }
        let keys = try operation.objects.map(key)
        if let number = operation.continuedStream, memory.streams[number] == nil {
            throw Rejection(CKR.OPERATION_NOT_INITIALIZED, from: .tokenHost)
        }
        return keys
    }

    private func key(_ reference: ObjectReference) throws(Rejection) -> Key {
        switch reference {
        case .clusterKey(_, let identifier):
            let number = ToyCryptography.number(identifier)
            let isMasterKey = number < ApplicationObjectLimits.firstNumber
            guard !has(.unknownKey), !isMasterKey || cluster.knowsMasterKey(node: address.node) else {
                throw Rejection(CKR.KEY_HANDLE_INVALID, from: .tokenHost)
            }
            return Key(value: ModelCatalog.value(ofKey: number), comesFromMasterKey: isMasterKey)
        case .hostObject(let handle, let creator):
            guard creator == incarnation, let object = memory.objects[handle] else {
                throw Rejection(CKR.OBJECT_HANDLE_INVALID, from: .tokenHost)
            }
            return object.key
        }
    }

    private func checkHSM(for operation: Operation, _ stream: ModelStream?, hasDeviceError: Bool)
        throws(Rejection)
    {
        if has(.crash) { throw Rejection(.crashNotice) }
        if has(.deviceRemoved) { throw Rejection(CKR.DEVICE_REMOVED, from: .module) }
        if has(.busy) { throw Rejection(CKR.DEVICE_MEMORY, from: .module) }
        if has(.deviceError) || hasDeviceError { throw Rejection(CKR.DEVICE_ERROR, from: .tokenHost) }
        if has(.policyRejection), operation.usesClusterKey, stream == nil {
            throw Rejection(CKR.KEY_FUNCTION_NOT_PERMITTED, from: .module)
        }
        if has(.inferredRejection), let value = operation.valueForBadInput {
            throw Rejection(OperationReply(number: 0, returnValue: value, body: .number(CKR.GENERAL_ERROR)))
        }
    }

    /// The check that precedes the release of a master key result which no second HSM confirms.
    func proveMasterKey(isCompared: Bool = false) throws(Rejection) {
        if exchange(&isNextProofLate, with: false) || has(.hang) {
            throw Rejection(isCompared ? .overloadNotice(number: 0) : .pendingProof(number: 0))
        }
        if failures.contains(where: {
            $0.corrupts || $0.failsOperations
        }) {
            throw Rejection(CKR.DEVICE_ERROR, from: .tokenHost, reason: "the master key has failed its check")
        }
    }
}

extension Operation {
    /// The provider sends these without waiting for the reply. Random numbers are its probes.
    var isMaintenance: Bool {
        switch self {
        case .closeSession, .cancel, .streamAbandon, .destroyObject, .logOut, .report, .randomBytes: true
        default: false
        }
    }

    fileprivate var usesHSM: Bool {
        if case .randomBytes = self { true } else { allocates || givesResult || continuedStream != nil }
    }

    fileprivate var usesClusterKey: Bool {
        objects.contains { if case .clusterKey = $0 { true } else { false } }
    }

    /// All modelled keys are private, but a missing session object is reported as missing.
    fileprivate var needsLogin: Bool {
        switch self {
        case .objects, .keep, .listObjects: true
        case .streamBegin: usesClusterKey
        default: usesClusterKey || allocates
        }
    }

    fileprivate var continuedStream: StreamNumber? {
        switch self {
        case .streamUpdate(let number, _), .streamUpdateKey(let number, _), .streamEnd(let number, _): number
        default: nil
        }
    }
}
