internal import CSharedMemory
internal import Glibc

// A client keeps control of a socket that it has passed to its host, through two words in its ring. The host checks
// them for every request, so a revocation needs no message and also applies to requests that are already queued.

/// The message that accompanies the socket: a serial number, and parameters for the service.
package enum ChannelOffer {
    /// Both sides must have the same version. In release 0.4.0 it is 1, and the parameters have another meaning.
    static let version: UInt32 = 2
    package static let parameterBytes = 120
    static let bytes = 8 + parameterBytes
}

/// The permission to serve a channel. Releasing it closes the channel. Used by one thread for each ring.
package final class ChannelLease {
    private let rings: SharedMemory
    private let serial: UInt64 = .random(in: 1 ... .max)

    /// Passes a copy of `descriptor` to the host, and revokes the ring's previous channel. Nil if that fails.
    init?(
        passing descriptor: Int32, parameters: [UInt8], over socket: Int32, _ rings: SharedMemory,
        until end: Int64
    ) {
        self.rings = rings
        guard parameters.count <= ChannelOffer.parameterBytes else { return nil }
        rings.store64(RingLayout.channelSerial, serial)
        renew(until: end)
        var offer = [UInt8](repeating: 0, count: ChannelOffer.bytes)
        defer { explicit_bzero(&offer, ChannelOffer.bytes) }
        offer.withUnsafeMutableBytes { $0.storeBytes(of: serial, as: UInt64.self) }
        offer.replaceSubrange(8..<8 + parameters.count, with: parameters)
        guard CSharedMemory_send(socket, offer, offer.count, [descriptor], 1) == offer.count else {
            return nil
        }
    }

    deinit { revoke() }

    /// Closes the channel for good.
    package func revoke() { if isCurrent { rings.store64(RingLayout.channelSerial, 0) } }

    /// Whether the host has blamed this request on the channel for a crash. The ring outlives the host.
    package func hasCrashNotice(for number: UInt64) -> Bool {
        let count = min(Int(rings.load32(RingLayout.crashNoticeCount)), RingLayout.mostCrashNotices)
        return (0..<count).map(RingLayout.crashNotice).contains {
            rings.load64($0.serial) == serial && rings.load64($0.number) == number
        }
    }

    /// When a request on the channel last continued a multi-part operation; nil if none has.
    package var streamStepAt: Int64? {
        let time = Int64(bitPattern: rings.load64(RingLayout.channelStreamStepAt))
        return time == 0 ? nil : min(RingClock.own(time), RingClock.now())
    }

    /// - Parameter end: In nanoseconds of `RingClock`.
    package func renew(until end: Int64) {
        guard isCurrent else { return }
        rings.store64(RingLayout.channelValidUntil, UInt64(bitPattern: RingClock.shared(end)))
    }

    private var isCurrent: Bool { rings.load64(RingLayout.channelSerial) == serial }
}
