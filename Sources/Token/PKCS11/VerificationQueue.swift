internal import RingLink

// On a distant HSM, each verification of a handle is a round trip. A read that begins after several calls have ended
// verifies all of them, and helper threads with sessions of their own let reads overlap each other and later calls.
// Without a free helper, a caller reads by itself.

/// The verifications of one token that have not ended.
final class VerificationQueue: @unchecked Sendable {
    // Safe: its variables and those of its reads are used only while `condition` is locked.

    /// One read of an object's identity.
    final class Read: @unchecked Sendable {
        // Safe: see `VerificationQueue`.

        fileprivate let object: ObjectHandle
        /// It waits for other reads of the object only until then, which bounds the time since the calls.
        fileprivate let startsBy: Int64
        /// A helper is reserved for it. Otherwise the caller that has added it is about to carry it out.
        fileprivate let hasHelper: Bool
        fileprivate var hasStarted: Bool = false
        fileprivate var result: Result<Void, PKCS11Error>?

        fileprivate init(_ object: ObjectHandle, startsBy: Int64, hasHelper: Bool) {
            self.object = object
            self.startsBy = startsBy
            self.hasHelper = hasHelper
        }
    }

    private static let helperLimit: Int = 4
    private static let helperIdleNanoseconds: Int64 = 300_000_000_000
    /// How long no helper is used after a read has failed, or after the HSM has refused a session.
    private static let pauseNanoseconds: Int64 = 10_000_000_000
    /// How many reads of one object run at once while the HSM has a queue. Later calls share the next one.
    private static let concurrentReads: Int = 2
    private static let longestWaitNanoseconds: Int64 = 250_000_000

    let times: ReadTimes = ReadTimes()
    private let condition: Condition = Condition()
    private var queued: [Read] = []
    private var running: [Read] = []
    private var helpers: Int = 0
    private var idleHelpers: Int = 0
    private var pausedUntil: Int64 = .min

    /// Has a helper verify the calls that have ended so far. Nil if none is free; one may then be started for later.
    func begin(_ object: ObjectHandle, on token: Token) -> Read? {
        condition.withLock {
            guard RingClock.now() >= pausedUntil else { return nil }
            if let read = queuedRead(of: object) { return read }
            if idleHelpers > queued.count(where: \.hasHelper) { return add(object, hasHelper: true) }
            if helpers < Self.helperLimit, DetachedThread.start({ [self] in help(on: token) }) == 0 {
                helpers += 1
            }
            return nil
        }
    }

    /// Verifies the calls that have ended so far.
    /// - Parameters:
    ///   - begun: A read that `begin` has returned for these calls.
    ///   - verify: The verification in the caller's session, which runs unless another thread's has a verdict.
    func verify(_ object: ObjectHandle, begun: Read?, by verify: () throws(PKCS11Error) -> Void)
        throws(PKCS11Error)
    {
        let (read, result): (Read, Result<Void, PKCS11Error>?) = condition.withLock {
            let read: Read = begun ?? queuedRead(of: object) ?? add(object, hasHelper: false)
            while read.result == nil {
                if !read.hasStarted, start(read) { break }
                condition.wait(nanoseconds: read.hasStarted ? nil : read.startsBy - RingClock.now())
            }
            return (read, read.result)
        }
        switch result {
        case nil: try carryOut(read, by: verify).get()
        case .success?: break
        // Any other error may concern only the other session.
        case .failure(let error)?: if error.isInvalidHandle { throw error } else { try verify() }
        }
    }

    /// Waits for a read that `begin` has returned.
    func hasPassed(_ read: Read) -> Bool {
        condition.withLock {
            while read.result == nil { condition.wait() }
            return (try? read.result?.get()) != nil
        }
    }

    /// Has the helpers close their sessions.
    func pause() {
        condition.withLock {
            pausedUntil = max(pausedUntil, RingClock.now() + Self.pauseNanoseconds)
            condition.broadcast()
        }
    }

    /// Ends the helpers for good, and waits briefly until they have released the module.
    func stop() {
        condition.withLock {
            pausedUntil = .max
            condition.broadcast()
            let end: Int64 = RingClock.now() + 4 * Self.longestWaitNanoseconds
            while helpers > 0, RingClock.now() < end { condition.wait(nanoseconds: end - RingClock.now()) }
        }
    }

    private func queuedRead(of object: ObjectHandle) -> Read? {
        queued.first {
            $0.object.record === object.record && $0.object.binding === object.binding
                && $0.object.identity == object.identity
        }
    }

    private func add(_ object: ObjectHandle, hasHelper: Bool) -> Read {
        let wait: Int64 = min(times.usualNanoseconds, Self.longestWaitNanoseconds)
        let read: Read = Read(object, startsBy: RingClock.now() + wait, hasHelper: hasHelper)
        queued.append(read)
        if hasHelper { condition.broadcast() }
        return read
    }

    /// False if the read has to wait. Waiting would only cost time while the HSM has capacity to spare.
    private func start(_ read: Read) -> Bool {
        guard
            running.count(where: { $0.object.record === read.object.record }) < Self.concurrentReads
                || !times.showsQueue || RingClock.now() >= read.startsBy
        else { return false }
        read.hasStarted = true
        queued.removeAll { $0 === read }
        running.append(read)
        return true
    }

    private func carryOut(_ read: Read, by verify: () throws(PKCS11Error) -> Void) -> Result<
        Void, PKCS11Error
    > {
        let result: Result<Void, PKCS11Error> = Result { () throws(PKCS11Error) in try verify() }
        // A derivation that depends on a failed read is lost, so none must depend on an HSM that rejects reads.
        if case .failure(let error) = result, !error.isInvalidHandle { pause() }
        condition.withLock {
            read.result = result
            running.removeAll { $0 === read }
            condition.broadcast()
        }
        return result
    }

    // MARK: Helpers

    private func help(on token: Token) {
        defer {
            condition.withLock {
                helpers -= 1
                condition.broadcast()
            }
        }
        guard let session = try? token.openSession(readWrite: false) else { return pause() }
        while let read = nextRead() {
            _ = carryOut(read) { () throws(PKCS11Error) in try session.readIdentity(of: read.object) }
        }
    }

    /// Nil if the helper is to end. None does while a read depends on the helpers.
    private func nextRead() -> Read? {
        condition.withLock {
            idleHelpers += 1
            defer { idleHelpers -= 1 }
            let end: Int64 = RingClock.now() + Self.helperIdleNanoseconds
            while true {
                let assigned: [Read] = queued.filter(\.hasHelper)
                if let read = assigned.first(where: start) { return read }
                let now: Int64 = RingClock.now()
                if assigned.isEmpty, now >= end || now < pausedUntil { return nil }
                condition.wait(nanoseconds: (assigned.map(\.startsBy).min() ?? end) - now)
            }
        }
    }
}

extension Token {
    /// Call before the module is released, because the helpers would keep it loaded.
    package func stopVerifying() { module.registry(ofSlot: slotID).verifications.stop() }
}
