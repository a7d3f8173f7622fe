internal import Glibc

// Sources/Clients/PKCS11Provider/HostSystem.swift for Windows.

enum HostSystem {
    static var configurationPath: String { String(cString: HSMCluster_configuration_path()) }

    /// True for a path with a drive (`C:\…`, also with `/`), or of another machine (`\\machine\…`).
    static func isAbsolute(_ path: String) -> Bool {
        func isSlash(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "\\") || byte == UInt8(ascii: "/") }
        let start = Array(path.utf8.prefix(3))
        guard start.count == 3 else { return false }
        let isLetter = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(start[0] | 0x20)
        return (isLetter && start[1] == UInt8(ascii: ":") && isSlash(start[2]))
            || (isSlash(start[0]) && isSlash(start[1]))
    }

    static func sleep(nanoseconds: Int64) { usleep(UInt32(clamping: nanoseconds / 1_000)) }

    static func contents(of path: String, limit: Int) -> [UInt8]? {
        var isExposed: Int32 = 0
        let size = HSMCluster_read_file(path, nil, 0, &isExposed)
        guard size >= 0 else { return nil }
        guard size <= limit else {
            errno = EFBIG
            return nil
        }
        var got: Int64 = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: Int(size)) { buffer, count in
            got = HSMCluster_read_file(path, buffer.baseAddress, size, &isExposed)
            count = Int(min(max(got, 0), size))
        }
        return got >= 0 ? bytes : nil
    }

    static func append(_ text: String, to path: String) -> Bool { HSMCluster_append(path, text) == 0 }

    static func timestamp() -> String {
        var text = [CChar](repeating: 0, count: 32)
        HSMCluster_timestamp(&text, Int32(text.count))
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// To the event log, and to standard error where there is one.
    static func log(_ line: String) { HSMCluster_log(line) }
}
