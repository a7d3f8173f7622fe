import Glibc

// Ports for clusters that run at the same time as other tests and programs: below the range from which the
// kernel takes ports for outgoing connections (32768), tried by binding.

enum FreePorts {
    /// A base port such that the ports of nodes, HAProxy and etcd (base + n, base + 100 + n, …) are free just now.
    static func base(nodes: Int) throws -> Int {
        guard let range else { throw CommandError(description: "other test processes hold all port ranges") }
        for _ in 0..<attempts {
            let base = range + 10 * Int.random(in: 0..<(rangeSize - 500) / 10)
            if (1...nodes).allSatisfy({ node in
                [0, 100, 150, 200, 300, 400].allSatisfy { isFree(base + $0 + node) }
            }) {
                return base
            }
        }
        throw CommandError(description: "found no free ports in \(attempts) attempts")
    }

    /// The start of this process's range. Ports are free between the test and their use, so two processes must not
    /// choose from the same ones. The first port, which no node uses, stays bound to mark the range as taken.
    private static let range = stride(from: 10_200, to: 32_768 - rangeSize, by: rangeSize).first {
        bound(to: $0, reusingAddress: false) != nil
    }

    private static func isFree(_ port: Int) -> Bool {
        guard let descriptor = bound(to: port, reusingAddress: true) else { return false }
        close(descriptor)
        return true
    }

    private static func bound(to port: Int, reusingAddress: Bool) -> Int32? {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        var reuse: Int32 = reusingAddress ? 1 : 0
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &reuse, socklen_t(MemoryLayout<Int32>.size))
        var address = LoopbackSocket.address(port)
        let isBound = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
        if isBound { return descriptor }
        close(descriptor)
        return nil
    }

    private static let attempts = 200
    private static let rangeSize = 2_800
}

/// A plain TCP connection to this machine, for saying things that no well-behaved peer says.
enum LoopbackSocket {
    static func address(_ port: Int) -> sockaddr_in {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(port).bigEndian
        address.sin_addr.s_addr = in_addr_t(INADDR_LOOPBACK).bigEndian
        return address
    }

    /// Connects and sends the bytes, as far as the other side takes them. Returns the open descriptor, or nil.
    static func send(_ bytes: [UInt8], to port: Int) -> Int32? {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        // Nobody may keep the test waiting by not reading.
        var limit = timeval(tv_sec: 2, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        var address = address(port)
        let connected = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
        guard connected else {
            close(descriptor)
            return nil
        }
        _ = bytes.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
        return descriptor
    }
}
