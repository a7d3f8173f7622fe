import ClusterModel
import Glibc
import WireFormat

// A crashing token host appends a record to a file for each request that may have caused the crash. Its node reads and
// removes the file. A record is three 64-bit words (flags, mechanism, length) and the sender in CBOR.

/// A request that a token host was serving when it crashed.
package struct CrashRecord: Hashable, Sendable {
    /// Nil for a request of a node.
    package var sender: ApplicationCaller?
    /// The CKM_ number.
    package var mechanism: UInt64?
    /// It came over the node's socket, not through shared memory.
    package var isFromSocket: Bool
    /// The crash happened on the thread that served it.
    package var isCertain: Bool

    package static let noMechanism = UInt64.max
    private static let headerBytes = 24
    private static let fileBytes = 1 << 20

    package static func encode(_ sender: ApplicationCaller) -> [UInt8] {
        (try? CBOREncoder.encode(sender)) ?? []
    }

    /// Allocates no memory, so a signal handler may call it.
    package static func write(
        to file: Int32, sender: [UInt8], mechanism: UInt64, isFromSocket: Bool, isCertain: Bool
    ) {
        let flags: UInt64 = (isFromSocket ? 1 : 0) | (isCertain ? 2 : 0)
        var header = (flags, mechanism, UInt64(sender.count))
        withUnsafeMutableBytes(of: &header) { header in
            sender.withUnsafeBytes { sender in
                // One write, because several threads can crash at once.
                var parts = (
                    iovec(iov_base: header.baseAddress, iov_len: header.count),
                    iovec(iov_base: .init(mutating: sender.baseAddress), iov_len: sender.count)
                )
                withUnsafeBytes(of: &parts) {
                    _ = writev(file, $0.baseAddress?.assumingMemoryBound(to: iovec.self), 2)
                }
            }
        }
    }

    /// Reads the complete records of a file and removes it.
    package static func take(from path: String) -> [CrashRecord] {
        var rest = ((try? SystemFile.read(path, bound: fileBytes)) ?? [])[...]
        try? SystemFile.remove(path, durably: false)
        var records: [CrashRecord] = []
        while rest.count >= headerBytes {
            let (flags, mechanism, length) = rest.withUnsafeBytes {
                $0.loadUnaligned(as: (UInt64, UInt64, UInt64).self)
            }
            rest = rest.dropFirst(headerBytes)
            guard length <= rest.count else { break }
            records.append(
                CrashRecord(
                    sender: try? CBORDecoder.decode(
                        ApplicationCaller.self, from: Array(rest.prefix(Int(length)))),
                    mechanism: mechanism == noMechanism ? nil : mechanism, isFromSocket: flags & 1 != 0,
                    isCertain: flags & 2 != 0))
            rest = rest.dropFirst(Int(length))
        }
        return records
    }
}
