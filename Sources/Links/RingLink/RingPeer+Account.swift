internal import Glibc

// Names the account of a local peer. A service's user ID can differ between machines, while its name does not.

extension RingPeer {
    /// The first name that /etc/passwd has for the user ID. Name services are not asked, because they can block.
    package var accountName: String? {
        guard let file = fopen("/etc/passwd", "re") else { return nil }
        defer { fclose(file) }
        var buffer = [CChar](repeating: 0, count: 16_384)
        return buffer.withUnsafeMutableBufferPointer { buffer -> String? in
            guard let start = buffer.baseAddress else { return nil }
            var entry = passwd()
            var result: UnsafeMutablePointer<passwd>?
            while fgetpwent_r(file, &entry, start, buffer.count, &result) == 0 {
                guard entry.pw_uid == user, let text = entry.pw_name else { continue }
                let name = String(cString: text)
                // Commas separate the parts of a client's origin.
                return name.utf8.contains(UInt8(ascii: ",")) ? nil : name
            }
            return nil
        }
    }
}
