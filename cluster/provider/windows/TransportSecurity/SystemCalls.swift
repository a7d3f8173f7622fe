// Sources/Links/TransportSecurity/SystemCalls.swift for Windows, as far as an application's side of a link needs it.

import Glibc

/// A resolved address, as the system takes it.
package struct SocketAddress: Sendable {
    package var family: Int32
    package var bytes: [UInt8]
}

package enum SystemCalls {
    /// The system's words for an error.
    package static func text(ofErrno number: Int32) -> String {
        let bytes = [UInt8](unsafeUninitializedCapacity: 1_024) { buffer, count in
            buffer.withMemoryRebound(to: CChar.self) { text in
                count = Int(HSMCluster_text(number, text.baseAddress, Int32(text.count)))
            }
        }
        return bytes.isEmpty ? "error \(number)" : String(decoding: bytes, as: UTF8.self)
    }

    private static let maxFileBytes = 1 << 20
    static var howToHideFiles: String {
        "restrict read access to SYSTEM, administrators and the application's account (icacls)"
    }

    /// Reads a small file.
    /// - Parameter isSecret: refuse when every user of the machine may read it. The caller clears the bytes.
    package static func contents(of path: String, isSecret: Bool) throws(TransportSetupError) -> [UInt8] {
        var isExposed: Int32 = 0
        let size = HSMCluster_read_file(path, nil, 0, &isExposed)
        guard size >= 0 else {
            throw errno == ENOENT ? .fileMissing(path: path) : .fileUnreadable(path: path, errno: errno)
        }
        guard !isSecret || isExposed == 0 else { throw .privateKeyExposed(path: path) }
        guard size <= maxFileBytes else { throw .fileTooLarge(path: path) }
        // The buffer is filled in place and never grows, so no copy of a secret stays behind in the heap.
        var got: Int64 = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: Int(size)) { buffer, count in
            got = HSMCluster_read_file(path, buffer.baseAddress, size, &isExposed)
            count = Int(min(max(got, 0), size))
        }
        guard got >= 0 else { throw .fileUnreadable(path: path, errno: errno) }
        return bytes
    }

    /// Resolves a name. Blocks while a resolver answers.
    package static func addresses(host: String, port: UInt16, passive: Bool) -> [SocketAddress] {
        resolve(host, port, isNumeric: false)
    }

    /// Reads a numeric address; empty when `host` is a name. Never blocks.
    package static func numericAddresses(host: String, port: UInt16) -> [SocketAddress] {
        resolve(host, port, isNumeric: true)
    }

    private static func resolve(_ host: String, _ port: UInt16, isNumeric: Bool) -> [SocketAddress] {
        var list = [UInt8](repeating: 0, count: 4_096)[...]
        let count = list.withUnsafeMutableBufferPointer { room in
            HSMCluster_resolve(host, port, isNumeric ? 1 : 0, room.baseAddress, Int32(room.count))
        }
        list = list.prefix(max(0, Int(count)))
        var result: [SocketAddress] = []
        while let length = list.popFirst(), let family = list.popFirst() {
            result.append(SocketAddress(family: Int32(family), bytes: Array(list.prefix(Int(length)))))
            list = list.dropFirst(Int(length))
        }
        return result
    }

    /// Begins to connect.
    /// - Returns: a socket on which connecting is under way or done, or the error.
    package static func beginConnect(to address: SocketAddress, options: SocketOptions) -> Result<
        Int32, ErrnoValue
    > {
        let socket = HSMCluster_connect(
            address.family, address.bytes, Int32(address.bytes.count), options.keepaliveIdleSeconds,
            options.keepaliveIntervalSeconds)
        return socket >= 0 ? .success(socket) : .failure(ErrnoValue(errno))
    }

    /// The error that a finished connect left on the socket; 0 is success.
    package static func pendingError(of socket: Int32) -> Int32 { HSMCluster_pending_error(socket) }
}
