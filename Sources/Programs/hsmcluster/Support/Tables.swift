// How each kind of answer looks as text.

import ClusterModel
import ManagementModel

enum Tables {
    static func nodes(_ nodes: [NodeStatus]) -> String {
        var table = Table("NODE", "ROLE", "MEMBER", "STATE", "TERM", "MATCH", "ADDRESS", "HEALTH")
        for node in nodes {
            table.add(
                node.isLocal ? "\(node.id) (queried)" : "\(node.id)", node.role.rawValue,
                (node.membership?.rawValue ?? "-") + (node.witness == true ? " (witness)" : ""),
                node.state.rawValue, node.term.map(\.description) ?? "-",
                node.matchIndex.map(\.description) ?? "-", node.address, node.health ?? "-")
        }
        return table.text(otherwise: "no nodes")
    }

    static func sites(_ sites: [SiteStatus]) -> String {
        func list(_ items: [some CustomStringConvertible]) -> String {
            items.isEmpty ? "-" : items.map(\.description).joined(separator: ", ")
        }
        var table = Table("SITE", "DECLARED", "NODES", "ENDPOINTS", "IN SERVICE")
        for site in sites {
            table.add(
                site.name, site.declaredDown ? "down" : "-", list(site.nodes), list(site.endpoints),
                list(site.inService))
        }
        return table.text(otherwise: "no sites; set 'site' in each node's configuration file")
    }

    static func endpoints(_ endpoints: [EndpointStatus]) -> String {
        var table = Table(
            "ENDPOINT", "STATE", "PROFILE", "TOKEN", "SERIAL NUMBER", "OBSERVED BY", "VERIFIED", "ERROR")
        for endpoint in endpoints {
            let observations = (endpoint.observedBy ?? []).map { observation in
                let latency = observation.latencyMicroseconds.map { ", \(milliseconds($0)) ms" } ?? ""
                return "\(observation.node): \(observation.state)\(latency)"
            }
            table.add(
                endpoint.name.rawValue, endpoint.state.rawValue,
                (endpoint.profile ?? "-") + (endpoint.sharedStore.map { ", store \($0)" } ?? ""),
                endpoint.tokenLabel ?? "-",
                endpoint.serialNumber ?? "-",
                observations.isEmpty ? "-" : observations.joined(separator: "; "),
                endpoint.masterKeysVerifiedAt ?? "-", endpoint.error ?? "-")
        }
        // With one HSM, every result is unchecked.
        let unchecked = endpoints.compactMap { endpoint -> String? in
            guard endpoints.count > 1, let count = endpoint.uncheckedResults,
                let last = endpoint.lastUncheckedAt
            else { return nil }
            return
                "Unchecked master key results of \(endpoint.name): \(count), the last at \(last.printable)."
        }
        return ([table.text(otherwise: "no endpoints")] + unchecked).joined(separator: "\n")
    }

    static func keyStores(_ keyStores: [KeyStoreStatus]) -> String {
        var table = Table("KEY STORE", "KIND", "STATE", "MINIMUM REPLICAS", "MASTER KEYS", "MISSING")
        for store in keyStores {
            table.add(
                store.active ? "\(store.name) *" : store.name, store.kind?.rawValue ?? "-",
                (store.state?.rawValue ?? "-")
                    + (store.passphraseChange == nil ? "" : ", passphrase change pending"),
                store.kind == .software ? "-" : "\(store.minimumReplicas)",
                "\(store.masterKeys)", lacking(store))
        }
        return table.text(otherwise: "no key stores; create one with 'hsmcluster key-stores add NAME'")
    }

    private static func lacking(_ store: KeyStoreStatus) -> String {
        let missing = store.missing ?? []
        guard !missing.isEmpty else { return "-" }
        let names = missing.map { key in key.label + (key.endpoint.map { " on \($0)" } ?? "") }
        let more = max(0, (store.missingCount ?? missing.count) - missing.count)
        return names.joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
    }

    static func masterKeys(_ keys: [MasterKeyStatus]) -> String {
        var table = Table(
            "MASTER KEY", "KEY ID", "ALGORITHM", "KCV", "STATE", "SOURCE", "CREDENTIALS", "KEY STORE",
            "CREATED", "REPLICAS",
            "COMMENT")
        for key in keys {
            table.add(
                key.active ? "\(key.label) *" : key.label, keyID(key), key.algorithm, key.kcv ?? "-",
                state(key), source(key),
                "\(key.credentials ?? 0)", key.keyStore,
                key.createdAt,
                replicas(key.replicas), key.comment.isEmpty ? "-" : key.comment)
        }
        return table.text(otherwise: "no master keys")
    }

    /// One master key is active; older ones serve the cards that have keys of them.
    private static func state(_ key: MasterKeyStatus) -> String {
        if let error = key.error { return "\(key.state) (\(error))" }
        if key.state == .active, key.factoryKey == true { return "factory key" }
        return key.state == .active && !key.active ? "older" : key.state.rawValue
    }

    /// As front ends show it: three digits at least.
    private static func keyID(_ key: MasterKeyStatus) -> String {
        guard key.factoryKey != true else { return "-" }
        let digits = "\(key.keyID)"
        return String(repeating: "0", count: max(0, 3 - digits.count)) + digits
    }

    private static func source(_ key: MasterKeyStatus) -> String {
        (key.source ?? "-") + (key.copied == true ? ", copied" : "")
    }

    /// `hsm-a, hsm-b, hsm-c (not verified: gone)`.
    static func replicas(_ replicas: [ReplicaStatus]) -> String {
        guard !replicas.isEmpty else { return "-" }
        return replicas.map { replica in
            let reason = replica.error.map { ": \($0)" } ?? ""
            return replica.verified
                ? replica.endpoint.rawValue + (replica.source == true ? " (source)" : "")
                : "\(replica.endpoint) (not verified\(reason))"
        }.joined(separator: ", ")
    }

    private static func milliseconds(_ microseconds: UInt64) -> String {
        "\(microseconds / 1_000).\(microseconds % 1_000 / 100)"
    }
}
