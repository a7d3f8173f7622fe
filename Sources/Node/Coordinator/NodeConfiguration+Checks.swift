import ClusterConfiguration
import ClusterModel
import Glibc
import TransportSecurity

// What `hsmclusterd --check` and `hsmcluster doctor` need to know about a node's configuration.

extension NodeConfiguration {
    package var identity: TransportIdentity {
        TransportIdentity(
            certificateChainPath: tls.certificate, privateKeyPath: tls.key, authorityPath: tls.authority,
            passphrase: tls.passphraseFile.map { .file($0) })
    }

    /// Loads what a start loads, except for the stores and ports, which a running node holds.
    package func checkStart() throws {
        try identity.check(local: node, clusterName: cluster)
        for listener in [peerListener, apiListener, applicationListener].compactMap(\.self)
        where SystemCalls.addresses(host: listener.host, port: UInt16(listener.port), passive: true).isEmpty {
            throw TransportSetupError.listenAddressUnresolvable(host: listener.host)
        }
        if access(stateDirectory + "/.", F_OK) != 0, errno == ENOTDIR {
            throw CoordinatorError("\(stateDirectory) is not a directory: correct stateDirectory.")
        }
        try StoppedNode.requireInForce(stateDirectory)
    }

    /// Warnings for listeners that are unreachable from other machines although their host name suggests otherwise.
    /// Debian maps a machine's own name to 127.0.1.1. Blocks on the resolver.
    package func loopbackWarnings() -> [String] {
        let hosts = Set([peerListener, apiListener, applicationListener].compactMap { $0?.host })
        return hosts.sorted().filter { host in
            host != "localhost" && SystemCalls.numericAddresses(host: host, port: 0).isEmpty
                && SystemCalls.addresses(host: host, port: 0, passive: true).first?.isLoopback == true
        }.map { host in
            "the listen address \(host) resolves to a loopback address, so other machines cannot connect: "
                + "use this machine's IP address under 'listen', or correct /etc/hosts"
        }
    }

    /// The settings that should be equal on all nodes, because a client can choose its node and any node can lead.
    var sharedSettings: [String: String] {
        func list(_ names: [String]?) -> String {
            names.map { "[\($0.sorted().joined(separator: ", "))]" } ?? "not set"
        }
        func hex(_ number: UInt64) -> String { "0x" + String(number, radix: 16) }
        var settings = [
            "access.bootstrap": list(bootstrap), "revealDerivedKeys": list(revealers),
            "importMasterKeys": list(importers), "allowTLS12": "\(allowsTLS12)",
            "audit.signEvery": "\(auditInterval)",
            "replicas.minimum": "\(replicas.minimum)", "replicas.sources": "\(replicas.sources)",
            "limits.requestsPerSecond": requestsPerSecond.map { "\($0)" } ?? "not set",
            "deadlines.endpointCall": "\(deadlines.endpointCall)",
            "deadlines.generation": "\(deadlines.generation)",
        ]
        guard !isWitness else { return settings }
        settings["applications.users"] = list(
            users.map { user in
                "\(user.name) (\(user.role.rawValue), hash \(Hex.encode(SHA256.hash(Array(user.passwordHash.utf8)).prefix(3))))"
            })
        settings["softwareStore"] = softwareStore == nil ? "not set" : "set"
        settings["keyProtection.sessionKeyFailover"] = "\(keyProtection.sessionKeyFailover)"
        if let limit = keyProtection.maxStaleness { settings["keyProtection.maxStaleness"] = "\(limit)" }
        settings["keyProtection.restrictMasterKeys"] = "\(keyProtection.restrictsMasterKeys)"
        settings["keyProtection.allowDerivations"] = list(keyProtection.allowedDerivations.map(hex))
        settings["keyProtection.ignoreAttributes"] = list(keyProtection.ignoredAttributes.map(hex))
        settings["routing.deadline"] = "\(routing.deadline)"
        settings["routing.hedge"] = "\(routing.hedge)"
        return settings
    }
}
