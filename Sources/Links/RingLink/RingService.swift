// What a program supplies to serve clients with a `RingServer`.

/// What carries requests out. Made on the worker's thread and used there only.
package protocol RingWorker: AnyObject {
    /// Called before each `serve`. The lane must not be kept beyond that.
    func willServe(in lane: RingLane)
    /// Carries one request out.
    /// - Parameters:
    ///   - request: Private memory; wiped afterwards.
    ///   - reply: Empty; receives the reply. Wiped afterwards.
    func serve(
        _ request: UnsafeRawBufferPointer, from client: UInt64, deadline: Int64, into reply: inout [UInt8])
    /// Whether another thread finishes the last request, because that takes longer than this one should wait.
    /// - Parameter makeAnswer: Called once if so; what was put into `reply` then counts for nothing.
    func finishLater(_ makeAnswer: (RingAnswer.Share) -> RingAnswer) -> Bool
    /// Called after the reply has been sent or left to another thread, for work that the client need not wait for.
    func didReply()
    /// What the last request was, to be counted; nil for what is not.
    var lastDeed: RingDeed? { get }
}

extension RingWorker {
    /// The lane is not needed.
    package func willServe(in lane: RingLane) {}
    /// Nothing is left to do.
    package func didReply() {}
    /// Nothing is counted.
    package var lastDeed: RingDeed? { nil }
    /// Everything is done at once.
    package func finishLater(_ makeAnswer: (RingAnswer.Share) -> RingAnswer) -> Bool { false }
}

/// What a host serves.
package protocol RingService: Sendable {
    /// Whether this process may connect. Called on the host's setup thread.
    func mayConnect(_ peer: RingPeer) -> Bool
    /// How many connections a process may have. Called on the host's setup thread.
    func connectionLimit(of peer: RingPeer) -> Int
    /// A client is there. Called before its first request is served.
    func connected(_ client: UInt64, _ peer: RingPeer, _ notes: RingClientNotes)
    /// A client is gone; requests of it may still be under way. Called on the setup thread, and must not
    /// block.
    func disconnected(_ client: UInt64)
    /// Takes over a socket that a client has passed; nil to close it. Called on the setup thread.
    func makeChannel(on socket: ChannelSocket, parameters: UnsafeRawBufferPointer, from peer: RingPeer)
        -> (any HostChannel)?
    /// A worker for the calling thread.
    func makeWorker() -> any RingWorker
}

extension RingService {
    /// As many as `RingLimits.connectionsOfProcess` says.
    package func connectionLimit(of peer: RingPeer) -> Int { RingLimits.connectionsOfProcess }
    /// No client may pass a socket.
    package func makeChannel(
        on socket: ChannelSocket, parameters: UnsafeRawBufferPointer, from peer: RingPeer
    )
        -> (any HostChannel)?
    { nil }
}
