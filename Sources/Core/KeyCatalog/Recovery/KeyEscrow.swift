import ClusterModel

// Only the holders of a recovery key can tell whether a wrapped copy is right, so two HSMs wrap each key.

/// A key that is wrapped for a recovery key.
package struct EscrowCopy: Hashable, Sendable, Codable {
    package var key: WrappedKey
    /// The endpoint that wrapped it; nil if an earlier version did not record that.
    package var source: EndpointName?
    /// It may be wrong. It may also be the last right copy, so it stays until it has been replaced.
    package var isSuspect: Bool = false
}

/// The wrapped copies of one key, by the fingerprint of the recovery key.
package struct KeyEscrow: Hashable, Sendable, Codable {
    /// The command version from which sources are recorded.
    package static let sourcesVersion: UInt64 = 17
    package static let wantedSources: Int = 2

    /// Single copies without a source, as earlier versions store them.
    private var copies: [String: WrappedKey] = [:]
    private var lists: [String: [EscrowCopy]]?
    /// Why the HSMs refuse to wrap the key.
    package var problem: String?

    package init() {}

    package var fingerprints: [String] { Array(copies.keys) + (lists ?? [:]).keys }

    /// The copies for one recovery key, with the suspect ones last.
    package internal(set) subscript(fingerprint: String) -> [EscrowCopy] {
        get { lists?[fingerprint] ?? copies[fingerprint].map { [EscrowCopy(key: $0)] } ?? [] }
        set {
            let isPlain: Bool =
                newValue.count < 2 && newValue.allSatisfy { $0.source == nil && !$0.isSuspect }
            var all: [String: [EscrowCopy]] = lists ?? [:]
            all[fingerprint] =
                isPlain ? nil : newValue.filter { !$0.isSuspect } + newValue.filter(\.isSuspect)
            lists = all.isEmpty ? nil : all
            copies[fingerprint] = isPlain ? newValue.first?.key : nil
        }
    }

    /// Whether a copy for this recovery key exists and is not suspect.
    package func covers(_ fingerprint: String) -> Bool { self[fingerprint].contains { !$0.isSuspect } }

    /// The endpoints whose copies are not suspect.
    package func sources(for fingerprint: String) -> [EndpointName] {
        self[fingerprint].filter { !$0.isSuspect }.compactMap(\.source)
    }

    /// Adds a copy, and drops those that two others have replaced.
    mutating func add(_ copy: EscrowCopy, for fingerprint: String) {
        let all: [EscrowCopy] = self[fingerprint] + [copy]
        let trusted: [EscrowCopy] = all.filter { $0.source != nil && !$0.isSuspect }
        let others: [EscrowCopy] =
            all.filter { $0.source == nil && !$0.isSuspect }
            + all.filter(\.isSuspect).suffix(Self.wantedSources)
        self[fingerprint] = trusted.count < Self.wantedSources ? trusted + others : trusted
        problem = nil
    }
}
