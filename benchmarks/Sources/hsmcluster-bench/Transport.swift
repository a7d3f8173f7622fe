import Foundation
import Glibc

// provider.conf can allow several transports, and PKCS#11 does not report which one a call took. The process that has
// loaded the provider therefore examines its own sockets and memory mappings.

enum Transport: String, Codable, CaseIterable {
    case sharedMemory = "shared memory"
    case tls = "TLS"
    /// A local node without a usable HSM relays the calls.
    case unixSocket = "Unix socket"

    /// Such as "shared memory and TLS".
    static func text(_ used: [Transport]) -> String {
        used.isEmpty ? "unknown" : allCases.filter(used.contains).map(\.rawValue).joined(separator: " and ")
    }
}

/// Observes the provider's traffic from its creation on.
struct TransportObserver {
    private let before = Self.bytesSent()

    /// More than heartbeats and probes send.
    private static let idleBytesPerSecond = 2_000.0
    /// The position of tcpi_bytes_acked in the kernel's tcp_info, in 64-bit words. glibc's structure ends before it.
    private static let bytesAcknowledged = 15

    func transports(calls: Int, seconds: Double) -> [Transport] {
        guard let maps = FileManager.default.contents(atPath: "/proc/self/maps") else { return [] }
        let sent = Self.bytesSent().reduce(0) { $0 + $1.value - before[$1.key, default: 0] }
        guard String(decoding: maps, as: UTF8.self).contains("/memfd:hsmcluster-rings") else {
            return sent > 0 ? [.tls] : calls > 0 ? [.unixSocket] : []
        }
        return sent > Self.idleBytesPerSecond * max(1, seconds) ? [.sharedMemory, .tls] : [.sharedMemory]
    }

    /// For each TCP socket, by inode, because descriptors are reused.
    private static func bytesSent() -> [ino_t: Double] {
        var sockets: [ino_t: Double] = [:]
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? []
        for descriptor in names.compactMap({ Int32($0) }) {
            var info = [UInt64](repeating: 0, count: bytesAcknowledged + 1)
            var length = socklen_t(info.count * MemoryLayout<UInt64>.size)
            var status = stat()
            guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0,
                fstat(descriptor, &status) == 0
            else { continue }
            sockets[status.st_ino] = Double(info[bytesAcknowledged])
        }
        return sockets
    }
}
