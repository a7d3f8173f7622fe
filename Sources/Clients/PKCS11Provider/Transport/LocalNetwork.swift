internal import ApplicationLink
internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import Glibc
internal import JournalFile
internal import OperationWire
internal import RingLink
internal import Synchronization
internal import TransportSecurity

// The network of a real application: rings to the token hosts, and the directory that the node of this
// machine publishes. The pulse page is mapped and its counter read at every use; the journal itself is
// looked at a few times a second, in case there is no such page or another one has taken its place.

/// The token hosts of this machine.
final class LocalNetwork: HostTransport, DirectorySource {
    /// The Unix socket of this machine's node.
    let gateway: SocketAddress?
    private let runDirectory: String
    private let journal: Mutex<JournalReader<Directory>> = Mutex(JournalReader())
    private let pulse: PulseReader
    private let connections = RingConnections()
    private let isQuiet: Bool
    private let polledAt = Atomic<Int64>(-ProviderLimits.directoryPollNanoseconds)
    private let polledEpoch = Atomic<UInt64>(0)
    private let isMissed = Atomic<Bool>(false)

    /// - Parameter isQuiet: Says nothing when there is no directory, since there is another way.
    init(runDirectory: String, isQuiet: Bool = false) {
        self.isQuiet = isQuiet
        self.runDirectory = runDirectory
        gateway = SocketAddress(path: runDirectory + "/" + PulsePage.gatewayFileName)
        pulse = PulseReader(path: runDirectory + "/" + PulsePage.fileName)
    }

    func route(_ route: RouteTable.Route, to endpoint: Directory.Endpoint) -> any HostRoute {
        ring(to: endpoint)
    }

    func ring(to endpoint: Directory.Endpoint) -> RingConnection {
        connections.connection(endpoint.socketPath)
    }

    func condition(of route: any HostRoute) -> RouteCondition {
        (route as? RingConnection)?.condition() ?? RouteCondition(isReady: false)
    }

    func begin(
        _ request: [UInt8], over route: any HostRoute, replyBytes: Int, connectBy: Instant,
        deadline: Instant
    ) throws(HostUnreachable) -> any PendingReply {
        guard let connection = route as? RingConnection else { throw HostUnreachable() }
        let client = try connection.client(connectBy: connectBy.nanoseconds)
        do throws(RingError) {
            return RingPending(
                try client.begin(
                    request, replyBytes: min(replyBytes, RingLimits.messageBytes),
                    deadline: deadline.nanoseconds, sendBy: connectBy.nanoseconds))
        } catch { throw HostUnreachable(isBusy: error == .busy) }
    }

    func wait(for pending: [any PendingReply], nanoseconds: Int64) -> (position: Int, answer: HostAnswer)? {
        let calls = pending.compactMap { ($0 as? RingPending)?.call }
        guard calls.count == pending.count,
            let position = RingCall.wait(forAnyOf: calls, until: RingClock.now() + nanoseconds)
        else { return nil }
        return (position, Self.answer(calls[position]))
    }

    func poll(_ pending: any PendingReply) -> HostAnswer? {
        guard let call = (pending as? RingPending)?.call, call.isOver else { return nil }
        return Self.answer(call)
    }

    static func answer(_ call: RingCall) -> HostAnswer {
        do throws(RingError) { return .reply(try call.take()) } catch { return .lost }
    }

    func abandon(_ pending: any PendingReply) { (pending as? RingPending)?.call.abandon() }

    func epoch() -> UInt64 {
        let now = RingClock.now()
        let polled = polledAt.load(ordering: .relaxed)
        if now - polled >= ProviderLimits.directoryPollNanoseconds,
            polledAt.compareExchange(expected: polled, desired: now, ordering: .relaxed).exchanged
        {
            checkDirectory()
        }
        return polledEpoch.load(ordering: .relaxed) &+ (pulse.epoch() ?? 0) &* 0x9E37_79B9_7F4A_7C15
    }

    /// Another file, length or time of writing is another epoch.
    func checkDirectory() {
        guard let fingerprint = JournalReader<Directory>.fingerprint(runDirectory: runDirectory) else {
            return
        }
        polledEpoch.store(UInt64(truncatingIfNeeded: fingerprint.hashValue), ordering: .relaxed)
    }

    func directory() -> Directory? {
        let (outcome, read) = journal.withLock { ($0.update(runDirectory: runDirectory), $0.value) }
        switch outcome {
        case .unreadable(let code):
            let reason = String(cString: strerror(code))
            return missed("cannot be read (\(reason)); start the node, or let this user read it")
        case .malformed: return missed("is damaged, or of a newer version than this library")
        case .changed, .unchanged:
            isMissed.store(false, ordering: .relaxed)
            return read
        }
    }

    /// Says once why there is no token, until there is one.
    private func missed(_ reason: String) -> Directory? {
        if !isMissed.exchange(true, ordering: .relaxed), !isQuiet {
            Notice.failure("The key directory in \(runDirectory) \(reason).")
        }
        return nil
    }

    func note(failovers: UInt64, from route: any HostRoute) {
        (route as? RingConnection)?.note(failovers: failovers)
    }

    func close() { connections.close() }
}

/// The mapped pulse page, if there is one.
// Sendable: the pointer never changes after `init`, and what it points to is read with one atomic load only.
private final class PulseReader: @unchecked Sendable {
    private let page: UnsafeMutableRawPointer?

    init(path: String) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            page = nil
            return
        }
        defer { Glibc.close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_size >= PulsePage.bytes,
            let mapped = mmap(nil, PulsePage.bytes, PROT_READ, MAP_SHARED, descriptor, 0),
            mapped != MAP_FAILED
        else {
            page = nil
            return
        }
        let magic = UnsafeRawBufferPointer(start: mapped, count: PulsePage.magic.count)
        guard magic.elementsEqual(PulsePage.magic) else {
            munmap(mapped, PulsePage.bytes)
            page = nil
            return
        }
        page = mapped
    }

    deinit {
        if let page { munmap(page, PulsePage.bytes) }
    }

    func epoch() -> UInt64? {
        guard let page else { return nil }
        // An aligned eight-byte load is one instruction on the machines that this runs on; a reader that sees
        // the old value once reads the old directory once.
        return (page + PulsePage.epochOffset).load(as: UInt64.self)
    }
}
