// A node publishes large values that change a little at a time: the directory, the object lists and the key policy.
// Files and links carry each of them as one snapshot, followed by the changes from version to version.

/// A value whose next version can be described by what has changed.
package protocol Versioned: Sendable {
    /// Reads a snapshot, and leaves the bytes after it.
    init(from reader: inout ByteReader) throws(WireError)
    /// The snapshot.
    func encode() throws(WireError) -> [UInt8]
    /// What turns an earlier version into this one; nil if that takes a snapshot.
    func changes(since old: Self) -> [UInt8]?
    /// - Throws: If the changes are malformed or belong to another version. The value is unchanged then.
    mutating func apply(changes: [UInt8]) throws(WireError)
}
