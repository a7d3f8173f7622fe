import ClusterModel

// Reads who a client is from the origin that a node's gateway has stated for it.

extension ApplicationPeer {
    /// - Parameter origin: `client NAME, process …` or `user ID on node N[, account NAME], process …`.
    init(origin: String) {
        // An origin can be cut short, so its last part is not used.
        let parts = origin.split(separator: ",", omittingEmptySubsequences: false).dropLast()
        func value(_ position: Int, after prefix: String) -> Substring? {
            guard position < parts.count, parts[position].hasPrefix(prefix) else { return nil }
            return parts[position].dropFirst(prefix.count)
        }
        if let name = value(0, after: "\(CertificateName.Holder.client(""))") {
            self = .certificate(String(name))
        } else if let text = value(0, after: "user "), let id = UInt32(text.prefix { $0 != " " }) {
            self = .localAccount(id: id, name: value(1, after: " account ").map { String($0) })
        } else {
            self = .unknown
        }
    }
}

extension ApplicationConnection {
    /// - Parameter origin: `CLIENT[, account NAME], process ID, ADDRESS[, via node N]`. Nil for a node's own origin.
    init?(origin: String) {
        let parts = origin.split(separator: ",")
        guard let position = parts.firstIndex(where: { $0.hasPrefix(" process ") }) else { return nil }
        let address = parts.dropFirst(position + 1).first?.split(separator: " ").last
        let host = address.flatMap { address in address.lastIndex(of: ":").map { address[..<$0] } }
        self.init(
            client: String(parts[0]), address: host.map { String($0.filter { $0 != "[" && $0 != "]" }) },
            process: UInt32(parts[position].dropFirst(" process ".count)) ?? 0)
    }
}
