internal import CSharedMemory
internal import Glibc

// A page that a host writes and every client may read at any time without asking: how the host is. The page is sealed
// against writing by anyone but the host, so a client can't tell lies in it to another one.

/// What a host says of itself.
package struct RingHealth: Hashable, Sendable {
    /// How the host is.
    package enum State: UInt32, Hashable, Sendable {
        /// It is starting, or has no token or no login: calls will fail.
        case notServing = 0
        case serving = 1
        /// It is about to end.
        case stopping = 2
    }
    /// How the host is.
    package var state: State
    /// Another one at every start of a host: handles of an earlier one mean nothing.
    package var incarnation: UInt64
    /// Calls that are being carried out.
    package var outstanding: UInt32
    /// The moving average of a call's duration at the host, in nanoseconds: an eighth of each new one, of which no more
    /// counts than a little over twice the average.
    package var serviceNanoseconds: UInt64
    /// The CKR_ value of the last call that failed in the module; 0 for none so far.
    package var lastError: UInt64
    /// How often clients have turned away from the host since its start, as they say.
    package var failovers: UInt64
    /// Its operations are computed by processors of this machine, instead of a device that the host waits for.
    package var isComputing: Bool
    /// Its key policy includes all withdrawals of access up to this log index. Nil if the host does not say.
    package var policyIndex: UInt64?
    /// Its HSM has recently completed work, but slowly or behind a queue.
    package var isSaturated: Bool
}

/// Where things lie in the page.
enum HealthLayout {
    static let bytes = 4_096
    static let magic: UInt64 = 0x3141_4548_434D_5348  // "HSMCHEA1"
    // The word at 64 must stay 0. Otherwise older clients would not signal their requests.
    static let state = 128
    static let outstanding = 132
    static let incarnation = 136
    static let service = 144
    static let lastError = 152
    static let failovers = 160
    /// 1 while operations keep a processor busy.
    static let computing = 168
    /// One more than the index; 0 for none.
    static let policyIndex = 176
    /// A time of CLOCK_MONOTONIC, so that it also expires if the host freezes; 0 for never.
    static let saturatedUntil = 184
    /// From here to the end: what was carried out (RingTally).
    static let tally = 1_024
}

/// A page, mapped.
final class HealthPage: Sendable {
    let memory: SharedMemory

    private init(_ memory: SharedMemory) { self.memory = memory }

    /// Makes a page: the host's mapping, and the descriptor for clients, which is the caller's.
    static func make(incarnation: UInt64) -> (page: HealthPage, descriptor: Int32)? {
        guard let descriptor = SharedMemory.make("hsmcluster-health", length: HealthLayout.bytes) else {
            return nil
        }
        guard let memory = SharedMemory(descriptor: descriptor, length: HealthLayout.bytes, isWritable: true),
            SharedMemory.makeReadOnly(descriptor)
        else {
            close(descriptor)
            return nil
        }
        memory.store64(0, HealthLayout.magic)
        memory.store64(HealthLayout.incarnation, incarnation)
        return (HealthPage(memory), descriptor)
    }

    /// Maps a page that came from a host.
    init?(descriptor: Int32) {
        guard SharedMemory.isFixed(descriptor, length: HealthLayout.bytes),
            let memory = SharedMemory(descriptor: descriptor, length: HealthLayout.bytes, isWritable: false),
            memory.load64(0) == HealthLayout.magic
        else { return nil }
        self.memory = memory
    }

    /// What a call usually takes at the host, in nanoseconds; 0 when unknown.
    var service: Int64 { Int64(clamping: memory.load64(HealthLayout.service)) }

    var health: RingHealth {
        let policy = memory.load64(HealthLayout.policyIndex)
        let saturatedUntil = Int64(clamping: memory.load64(HealthLayout.saturatedUntil))
        return RingHealth(
            state: RingHealth.State(rawValue: memory.load32(HealthLayout.state)) ?? .notServing,
            incarnation: memory.load64(HealthLayout.incarnation),
            outstanding: memory.load32(HealthLayout.outstanding),
            serviceNanoseconds: memory.load64(HealthLayout.service),
            lastError: memory.load64(HealthLayout.lastError),
            failovers: memory.load64(HealthLayout.failovers),
            isComputing: isComputing, policyIndex: policy == 0 ? nil : policy - 1,
            isSaturated: saturatedUntil != 0 && RingClock.now() < RingClock.own(saturatedUntil))
    }

    var isComputing: Bool { memory.load32(HealthLayout.computing) == 1 }

    func note(isComputing: Bool) {
        guard isComputing != self.isComputing else { return }
        memory.store32(HealthLayout.computing, isComputing ? 1 : 0)
    }
}
