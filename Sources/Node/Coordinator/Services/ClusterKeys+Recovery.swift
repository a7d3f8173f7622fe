import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Keys that the cluster made after the backup that it began anew from: they are on the tokens, and the catalog does not
// know them. A master key is adopted with its label, as one of another program would be; an application's key is
// brought in as if the application brought it along. What stood on the tokens stays there.

/// Bounds of one request; the client repeats it until nothing remains.
private enum RecoveryLimits {
    /// How long one token may take to describe and wrap a key.
    static let call = Duration.seconds(10)
    /// When no further key is begun.
    static let whole = Duration.seconds(10)
    /// How often a key is brought in that could not be copied before.
    static let attempts: UInt8 = 8
}

extension ClusterKeys {
    /// Takes over what the tokens have and the catalog lacks.
    package func recoverKeys(requestID: RequestID) async throws(ManagementError) -> KeyRecovery {
        let end = ContinuousClock.now + RecoveryLimits.whole
        let node = await onLoop { $0.snapshot }
        let targets = try importTargets(node, requestID)
        let (tokens, unseen) = await scanTokens(of: node)
        var recovery = KeyRecovery(unseen: unseen)
        for key in Self.forgotten(on: tokens, node.catalog) {
            guard let id = Self.recoveryID(of: key.identity.operation, node.catalog) else { continue }
            guard ContinuousClock.now < end else {
                recovery.remaining += 1
                continue
            }
            if let reason = await bringBack(key, as: id, to: targets) {
                recovery.left.append(.init(label: key.label, endpoint: key.endpoint, reason: reason))
            } else {
                recovery.recovered.append(key.label)
            }
        }
        return recovery
    }

    /// What every token holds of master keys and of keys of the cluster, and the endpoints that could not be looked at.
    func scanTokens(
        of node: Node
    ) async -> (tokens: [(name: EndpointName, objects: [KeyObject])], unseen: [Discovery.UnseenEndpoint]) {
        var tokens: [(name: EndpointName, objects: [KeyObject])] = []
        var unseen: [Discovery.UnseenEndpoint] = []
        for name in node.allEndpointNames {
            let request = EndpointRequest.scan(labelPrefix: KeyLabel.prefix)
            switch await call(name, request, within: DiscoveryLimits.call) {
            case .success(.objects(let objects)): tokens.append((name, objects))
            case .success: unseen.append(.init(endpoint: name, reason: "an unexpected answer"))
            case .failure(let failure): unseen.append(.init(endpoint: name, reason: failure.detail))
            }
        }
        return (tokens, unseen)
    }

    /// A key on a token that the catalog does not know.
    private struct ForgottenKey {
        var identity: KeyIdentity
        var label: String
        /// An endpoint that it can be copied from, if there is one.
        var endpoint: EndpointName
        /// How many endpoints have it.
        var copies: Int
    }

    /// One key for each operation. Attempts that came to nothing left others under the same number: the cluster's key
    /// is the one with the most copies, of several the latest.
    private static func forgotten(
        on tokens: [(name: EndpointName, objects: [KeyObject])], _ catalog: Catalog
    ) -> [ForgottenKey] {
        var found: [KeyIdentity: ForgottenKey] = [:]
        for (name, objects) in tokens {
            for object in objects {
                // The storage key and the audit key must not come back as keys that applications can use.
                guard let identity = KeyIdentity(bytes: object.identity), !identity.operation.isReserved,
                    catalog.keys[identity.operation] == nil
                else { continue }
                var key =
                    found[identity]
                    ?? ForgottenKey(identity: identity, label: object.label, endpoint: name, copies: 0)
                key.copies += 1
                if object.isExtractable { key.endpoint = name }
                found[identity] = key
            }
        }
        return Dictionary(grouping: found.values, by: \.identity.operation).values
            .compactMap { $0.max { ($0.copies, $0.identity) < ($1.copies, $1.identity) } }
            .sorted { ($0.label, $0.identity) < ($1.label, $1.identity) }
    }

    /// The request that brings a key back: the same whoever asks and however often, so that none comes back twice. Nil
    /// when it is back.
    private static func recoveryID(of operation: OperationID, _ catalog: Catalog) -> RequestID? {
        for attempt in 0..<RecoveryLimits.attempts {
            guard let id = RequestID(bytes: Array(SHA256.hash(operation.bytes + [attempt]).prefix(16))) else {
                continue
            }
            guard let known = catalog.key(ofRequest: id) else { return id }
            guard case .failed = known.state else { return nil }
        }
        return nil
    }

    /// Why the key did not come back; nil when it did.
    private func bringBack(
        _ key: ForgottenKey, as id: RequestID, to targets: [EndpointRecord]
    ) async -> String? {
        let object = ForeignKey(label: key.label, identity: key.identity.bytes)
        let packaging = EndpointRequest.packageForgotten(
            object, challenge: id.challenge, destinations: targets.compactMap(\.transportKey))
        let packaged: PackagedObject
        switch await call(key.endpoint, packaging, within: RecoveryLimits.call) {
        case .success(.packaged(let answer)): packaged = answer
        case .success: return "an unexpected answer"
        case .failure(let failure): return failure.detail
        }
        guard let application = packaged.key,
            var request = ClientRequest(id, importing: application, packaged, to: targets)
        else { return "an unexpected answer" }
        if let algorithm = application.masterAlgorithm {
            var adoption = ClientRequest.AdoptKey(
                requestID: id, algorithm: algorithm, comment: "",
                source: .init(endpoint: key.endpoint, object: object),
                keyCheckValue: packaged.proof.keyCheckValue)
            adoption.usage = application.masterUsage
            request = .adoptKey(adoption)
        }
        do throws(ManagementError) {
            // One identifier for request and operation, since the proof rests on it.
            _ = try await ask(request, requestID: id, fresh: id)
            return nil
        } catch {
            return error.detail
        }
    }
}
