internal import RingLink

// The clock has to know when calls are in progress, to tell a paused application from an idle one.

extension ClusterNetwork {
    func beginCall() { RingClock.beginCall() }
    func endCall() { RingClock.endCall() }
}
