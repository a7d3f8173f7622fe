import ClusterModel
import Glibc
import OperationWire
import PKCS11
import RingLink
import Synchronization
import TokenHostLink
import TransportSecurity

// A request that crashes the module would crash every token host that it fails over to. Its sender cannot tell a crash
// from a lost link, so the dying process says which request it was: to the sender, who then limits its attempts, and
// in a file, from which the node writes an audit record. That code runs in a signal handler, possibly on a corrupt
// heap, so everything that it needs is prepared beforehand.

/// Reports the request during which the process ends.
package enum CrashReporter {
    /// The request that one thread is serving.
    final class Slot: @unchecked Sendable {
        // Safe: its thread writes the variables only in the phase `idle`, and the handler reads them only after it has
        // changed the phase from `serving` to `reported`.

        private enum Phase: UInt8, AtomicRepresentable {
            case idle, serving, reported
        }

        fileprivate let thread = pthread_self()
        private let phase = Atomic(Phase.idle)
        private var lane: RingLane?
        private var sender: [UInt8] = []
        private var mechanism = CrashRecord.noMechanism
        private var check: CheckCrashes.Run?
        private let stack = UnsafeMutableRawPointer.allocate(byteCount: signalStackBytes, alignment: 16)

        /// Registers the calling thread, which must also release the slot.
        init() {
            // A stack overflow leaves no room for the handler.
            var alternate = stack_t(ss_sp: stack, ss_flags: 0, ss_size: signalStackBytes)
            sigaltstack(&alternate, nil)
            _ = entries.first {
                $0.slot.compareExchange(expected: nil, desired: .passUnretained(self), ordering: .releasing)
                    .exchanged
            }
        }

        deinit {
            for entry in entries where entry.slot.load(ordering: .relaxed)?.toOpaque() == address {
                entry.slot.store(nil, ordering: .releasing)
            }
            var none = stack_t(ss_sp: nil, ss_flags: Int32(SS_DISABLE), ss_size: 0)
            sigaltstack(&none, nil)
            stack.deallocate()
        }

        private var address: UnsafeMutableRawPointer { Unmanaged.passUnretained(self).toOpaque() }

        /// - Parameters:
        ///   - lane: Where an application waits; nil for a request on the node's socket.
        ///   - sender: From `CrashRecord.encode`.
        func serve<Result>(
            in lane: RingLane? = nil, sender: [UInt8] = [], mechanism: UInt64? = nil, _ body: () -> Result
        ) -> Result {
            (self.lane, self.sender, self.mechanism) = (lane, sender, mechanism ?? CrashRecord.noMechanism)
            phase.store(.serving, ordering: .releasing)
            let result = body()
            // The handler has replied in this thread's place, and the process is about to end.
            if !leaveServing(for: .idle) { while true { pause() } }
            self.lane = nil
            return result
        }

        /// Serves a request of the node or of the token host itself.
        func serve<Result>(check: CheckCrashes.Run?, _ body: () -> Result) -> Result {
            self.check = check
            return serve { ModuleCalls.filtering(with: check?.filter, body) }
        }

        private func leaveServing(for next: Phase) -> Bool {
            phase.compareExchange(expected: .serving, desired: next, ordering: .acquiringAndReleasing)
                .exchanged
        }

        /// False if the thread is not serving a request.
        fileprivate func report(to file: Int32, isCertain: Bool) -> Bool {
            guard leaveServing(for: .reported) else { return false }
            CrashRecord.write(
                to: file, sender: sender, mechanism: mechanism, isFromSocket: lane == nil,
                isCertain: isCertain)
            if isCertain { check?.recordCrash() }
            notice.withUnsafeBytes { lane?.reportCrash($0) }
            return true
        }

        fileprivate func shutDownChannelIfReported() {
            if phase.load(ordering: .acquiring) == .reported { lane?.shutDownChannel() }
        }
    }

    private final class Entry: Sendable {
        let slot = Atomic<Unmanaged<Slot>?>(nil)
    }

    private final class RecordPath: Sendable {
        let bytes: ContiguousArray<CChar>
        init(_ path: String) { bytes = path.utf8CString }
    }

    private static let signalStackBytes = 128 << 10
    /// Ends a handler that waits for a lock which the crashed code holds.
    private static let handlerSeconds: UInt32 = 2
    /// One for each worker and session thread, and for the replacements of stuck ones.
    private static let entries = (0..<RingLimits.workers + 2 * TokenHostLimits.sessionThreads).map { _ in
        Entry()
    }
    private static let notice = (try? OperationReply.crashNotice.encode()) ?? []
    private static let path = AtomicLazyReference<RecordPath>()

    /// Call once, after `ProcessGuard.harden()`.
    package static func install(recordPath: String) {
        // Initializes both now, outside of the handler.
        guard !entries.isEmpty, !notice.isEmpty else { return }
        _ = path.storeIfNil(RecordPath(recordPath))
        // A second crash during a module's exit would blame every request in progress.
        ChannelContext.disableCleanupAtExit()
        var action = sigaction()
        action.sa_flags = SA_SIGINFO | SA_ONSTACK
        action.__sigaction_handler.sa_sigaction = { number, info, _ in
            // A signal from another process says nothing about any request.
            if let info, info.pointee.si_code > 0 || info.pointee._sifields._kill.si_pid == getpid() {
                CrashReporter.report()
            }
            signal(number, SIG_DFL)
            raise(number)
        }
        for number in [SIGILL, SIGTRAP, SIGABRT, SIGFPE, SIGBUS, SIGSEGV] { sigaction(number, &action, nil) }
        // The token host itself ends with _exit(2), so this is a module that gives up, as SoftHSM does.
        atexit { CrashReporter.report() }
    }

    /// Returns -1 after an error. A signal handler may call it.
    static func openForAppending(_ path: ContiguousArray<CChar>) -> Int32 {
        path.withUnsafeBufferPointer { path in
            path.baseAddress.map { open($0, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0o600) }
                ?? -1
        }
    }

    private static func report() {
        guard let path = path.load() else { return }
        alarm(handlerSeconds)
        let file = openForAppending(path.bytes)
        defer { close(file) }
        // A crash on one of the module's own threads can be due to any request in progress.
        if !report(to: file, of: pthread_self()) { _ = report(to: file, of: nil) }
        // The end of a channel prompts its client to ask for the notices, so it follows all of them. It cannot wait for
        // the end of the process: exit handlers may be slow, and a child of the module may hold the socket.
        var index = 0
        while index < entries.count {
            entries[index].slot.load(ordering: .acquiring)?.takeUnretainedValue().shutDownChannelIfReported()
            index += 1
        }
    }

    private static func report(to file: Int32, of thread: pthread_t?) -> Bool {
        var (index, hasReported) = (0, false)
        while index < entries.count {
            if let slot = entries[index].slot.load(ordering: .acquiring)?.takeUnretainedValue(),
                thread == nil || thread == slot.thread, slot.report(to: file, isCertain: thread != nil)
            {
                hasReported = true
            }
            index += 1
        }
        return hasReported
    }
}
