import ClusterModel

// Exports, copies and denied uses in a key's history. Applications decide how often they happen, so repetitions are
// counted, and each kind has its own limit.

package struct KeyActivity: Hashable, Sendable, Codable {
    package var kind: KeyEvent.Kind
    package var key: OperationID
    package var subject: String
    package var actor: String?
    package var count: UInt64 = 1
    /// Seconds since 1970.
    package var firstAt: Int64
    package var lastAt: Int64

    package init(_ kind: KeyEvent.Kind, key: OperationID, subject: String, actor: String?, at time: Int64) {
        self.kind = kind
        self.key = key
        self.subject = subject
        self.actor = actor
        (firstAt, lastAt) = (time, time)
    }
}

extension Catalog {
    /// The events of one kind that are told apart. Further ones are counted in one event without details.
    static let activityLimit = 24

    mutating func record(_ activity: KeyActivity, _ changes: inout [RowChange]) {
        guard let key = keys[activity.key] else { return }
        var events = history(of: key)
        func position(_ subject: String, _ actor: String?) -> Int? {
            events.firstIndex {
                $0.kind == activity.kind && $0.subject == subject && $0.cause?.actor == actor
            }
        }
        var (subject, actor) = (cut(activity.subject), activity.actor)
        if position(subject, actor) == nil,
            events.count(where: { $0.kind == activity.kind }) >= Self.activityLimit
        {
            (subject, actor) = ("several", nil)
        }
        let index = position(subject, actor) ?? events.count
        if index == events.count {
            events.append(
                KeyEvent(activity.kind, subject, KeyEvent.Cause(at: activity.firstAt, actor: actor)))
        }
        let (count, lastAt) = (events[index].count ?? 0, events[index].lastAt ?? 0)
        events[index].count = count &+ activity.count
        events[index].lastAt = max(lastAt, activity.lastAt)
        store(history: events, of: activity.key, &changes)
    }
}
