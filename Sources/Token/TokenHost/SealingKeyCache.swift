import ClusterModel
import RingLink

// The key of a package costs a request, and a key pair has two packages. Packages that are sealed within ten seconds
// therefore share their salt and key. Each still has a random nonce.

/// The latest key for packages. It ends after its lifetime, or when the storage key or `packagingEpoch` changes.
final class SealingKeyCache: Sendable {
    struct Origin: Equatable {
        var storageKey: [UInt8]
        var epoch: UInt64
    }

    private struct Entry {
        var origin: Origin
        var salt: [UInt8]
        var key: [UInt8]
        var until: Int64
        /// The HSM has computed it twice. A single wrong result would otherwise spoil many packages.
        var isConfirmed: Bool = false
    }

    private static let lifetimeNanoseconds: Int64 = 10_000_000_000
    private let entry: UnfairMutex<Entry?> = UnfairMutex(nil)

    /// The caller erases the key.
    func key(from origin: Origin, newSalt: () -> [UInt8], compute: (_ salt: [UInt8]) throws -> [UInt8])
        rethrows
        -> (salt: [UInt8], key: [UInt8])
    {
        expire()
        var known: Entry? = entry.withLock { $0?.origin == origin ? $0.map(Self.copy) : nil }
        if let known, known.isConfirmed { return (known.salt, known.key) }
        defer { known?.key.zero() }
        let salt: [UInt8] = known?.salt ?? newSalt()
        let key: [UInt8] = try compute(salt)
        let until: Int64 = known?.until ?? RingClock.now() + Self.lifetimeNanoseconds
        let new: Entry = Entry(
            origin: origin, salt: salt, key: key, until: until, isConfirmed: known?.key == key)
        entry.withLock { entry in
            entry?.key.zero()
            entry = Self.copy(new)
        }
        return (salt, key)
    }

    /// Call regularly, so that the key does not stay in memory.
    func expire() {
        entry.withLock { entry in
            guard let until = entry?.until, RingClock.now() >= until else { return }
            entry?.key.zero()
            entry = nil
        }
    }

    /// With a key in memory of its own, because shared memory cannot be erased.
    private static func copy(_ entry: Entry) -> Entry {
        var copy: Entry = entry
        copy.key = entry.key.map(\.self)
        return copy
    }
}
