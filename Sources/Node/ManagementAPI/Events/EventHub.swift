// One look at the cluster for all who watch it: while there are streams, the hub looks four times a second, and what
// has changed is put into bytes once, whatever the number of streams. Without streams it does nothing.

import ClusterModel
import Hummingbird
import ManagementModel
import NIOCore
import Synchronization

/// One hub for the callers who may read the key inventory, and one for the others.
struct EventHubs: Sendable {
    let inventory: EventHub
    let general: EventHub

    init(service: ClusterService, limit: Int, patience: Duration) {
        inventory = EventHub(
            EventObserver(service: service, showsInventory: true), limit: limit, patience: patience)
        general = EventHub(
            EventObserver(service: service, showsInventory: false), limit: limit, patience: patience)
    }

    var count: Int { inventory.count + general.count }

    func end() {
        inventory.end()
        general.end()
    }
}

/// Feeds the event streams of one node. Safe to use from any thread.
final class EventHub: Sendable {
    /// The time between two looks.
    private static let pause = Duration.milliseconds(250)
    /// A load event and a sign of life come with every so many looks: each second.
    private static let looksOfSecond = 4

    private struct State {
        var mailboxes: [Int: EventMailbox] = [:]
        var last = 0
        var isLooking = false
        var hasEnded = false
        /// The newest status and what goes on, for streams that begin between two looks.
        var present = EventNews()

        mutating func remember(_ news: EventNews) {
            present.status = news.status ?? present.status
            for (id, operation) in news.operations {
                present.operations[id] = news.ended.contains(id) ? nil : operation
            }
        }
    }

    private let observer: EventObserver
    private let limit: Int
    private let patience: Duration
    private let state = Mutex(State())

    /// - Parameters:
    ///   - limit: The most streams at once.
    ///   - patience: How long a reader may leave events unread before its connection is closed.
    init(_ observer: EventObserver, limit: Int, patience: Duration) {
        self.observer = observer
        self.limit = limit
        self.patience = patience
    }

    /// Begins a stream.
    func open(_ channel: any Channel) throws(ManagementError) -> EventMailbox {
        let opened = state.withLock { state -> (mailbox: EventMailbox, present: EventNews, begins: Bool)? in
            guard state.mailboxes.count < limit, !state.hasEnded else { return nil }
            state.last += 1
            let mailbox = EventMailbox(number: state.last, channel: channel)
            state.mailboxes[mailbox.number] = mailbox
            defer { state.isLooking = true }
            return (mailbox, state.present, !state.isLooking)
        }
        guard let opened else {
            throw ManagementError(.busy, detail: "\(limit) event streams are open at this node.")
        }
        opened.mailbox.put(opened.present)
        if opened.begins { Task { await look() } }
        return opened.mailbox
    }

    /// How many streams there are.
    var count: Int { state.withLock { $0.mailboxes.count } }

    /// Forgets a stream.
    func close(_ mailbox: EventMailbox) {
        mailbox.end()
        state.withLock { state in state.mailboxes[mailbox.number] = nil }
    }

    /// Ends all streams, for good.
    func end() {
        let mailboxes = state.withLock { state in
            state.hasEnded = true
            defer { state.mailboxes = [:] }
            return state.mailboxes.values
        }
        for mailbox in mailboxes { mailbox.end() }
    }

    private func look() async {
        var observer = observer
        var looks = 0
        while let mailboxes = present() {
            let news = await observer.look(isFullSecond: looks % Self.looksOfSecond == 0)
            looks += 1
            state.withLock { $0.remember(news) }
            for mailbox in mailboxes {
                mailbox.put(news)
                if mailbox.dropIfStuck(patience) { close(mailbox) }
            }
            // Nobody cancels this task.
            try? await Task.sleep(for: Self.pause)
        }
    }

    /// The streams; nil when there are none, and nobody looks any more.
    private func present() -> [EventMailbox]? {
        state.withLock { state in
            guard state.mailboxes.isEmpty else { return Array(state.mailboxes.values) }
            state.isLooking = false
            state.present = EventNews()
            return nil
        }
    }
}
