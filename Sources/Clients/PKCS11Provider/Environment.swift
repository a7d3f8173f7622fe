package import ClusterModel
internal import RingLink

// Everything through which a slot reaches the outside. The simulator replaces it to run the provider in virtual time.

struct Environment: Sendable {
    var transport: any HostTransport
    var directorySource: any DirectorySource
    var clock: any CallClock = SystemClock()
    /// For request IDs and for spreading processes over nodes.
    var random: @Sendable () -> UInt64 = { UInt64.random(in: 0 ... .max) }
    var logDisagreement: @Sendable (Instant) -> Void = { Notice.disagreement(at: $0) }
    var planted: Planted = Planted()
}

package protocol CallClock: AnyObject, Sendable {
    /// Monotonic time, without the pauses of the process during a PKCS#11 function.
    func now() -> Instant
    /// Sleeps on the caller's thread.
    func sleep(nanoseconds: Int64)
}

final class SystemClock: CallClock {
    func now() -> Instant { Instant(nanoseconds: RingClock.now()) }
    func sleep(nanoseconds: Int64) { HostSystem.sleep(nanoseconds: nanoseconds) }
}
