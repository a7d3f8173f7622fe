import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Refusals on their way back: what the cluster answers, in the words of the API.

extension ManagementError {
    init(_ refusal: ClientRefusal, requestID: RequestID?) {
        switch refusal {
        case .noQuorum(let reachable, let voters):
            let detail =
                voters == 0
                ? "This node is waiting to join the cluster."
                : "\(reachable) of \(voters) nodes can be reached; a majority is needed."
            self.init(.noQuorum, detail: detail, requestID: requestID)
        case .controlPlaneUnavailable(let reason):
            self.init(
                .noQuorum, detail: "The control plane is unavailable: \(reason).",
                whatToDo: "Existing keys remain usable. See 'hsmcluster control-plane status'.",
                requestID: requestID)
        case .migrationBlocked(let reason):
            self.init(.migrationBlocked, detail: "Migration rejected: \(reason).", requestID: requestID)
        case .outcomeUnknown(let cause):
            self.init(unknownOutcome: ManagementError(cause, requestID: nil).detail, requestID: requestID)
        case .noLeader:
            self.init(.noLeader, detail: "No leader was elected in time.", requestID: requestID)
        case .pending(let id):
            self.init(.generationPending, detail: "The request is still in progress.", requestID: id)
        case .timedOut:
            self.init(.timeout, detail: "The cluster did not respond in time.", requestID: requestID)
        case .overloaded:
            self.init(.busy, detail: "Too many requests are waiting.", requestID: requestID)
        case .notEnoughEndpoints(let inService, let needed):
            let names = inService.isEmpty ? "none" : inService.map(\.rawValue).joined(separator: ", ")
            self.init(
                .notEnoughEndpoints,
                detail: "\(needed) endpoints are needed to hold a key; usable now: \(names).",
                requestID: requestID)
        case .hsmPolicy(let obstacle):
            self.init(.hsmPolicy, detail: "No key was created: \(obstacle).", requestID: requestID)
        case .labelSearchIncomplete(let names):
            self.init(
                .notEnoughEndpoints,
                detail:
                    "No label was allocated, because these endpoints did not respond to the label search: "
                    + "\(names.map(\.rawValue).joined(separator: ", ")).",
                whatToDo: "Try again, or take the endpoint out of service with 'hsmcluster endpoints drain'.",
                requestID: requestID)
        case .sitesUnavailable(let sites):
            self.init(
                .notEnoughEndpoints,
                detail: "A new key needs replicas in two sites, but no HSM is usable in site "
                    + "\(sites.joined(separator: ", ")). Restore the site, or declare it down with "
                    + "'hsmcluster sites down \(sites.first ?? "NAME")'.", requestID: requestID)
        case .generationFailed(let label, let reason):
            // The label of an application key's replicas is only a number, which the requester has never seen.
            let label = label.hasPrefix(ObjectLabel.prefix) ? "The new key" : label
            self.init(
                .generationFailed,
                detail: "\(label) was abandoned: \(reason). The cluster will not allocate its number again.",
                whatToDo: reason.hasPrefix(EndpointFailure.fullReason) ? EndpointFailure.fullRemedy : nil,
                requestID: requestID)
        case .nodeUnknown(let node):
            self.init(.nodeUnknown, detail: "The cluster has no such node: \(node).", requestID: requestID)
        case .transferFailed(let node, let reason):
            let target = node.map { " to node \($0)" } ?? ""
            self.init(
                .transferFailed, detail: "Leadership was not transferred\(target): \(reason).",
                requestID: requestID)
        case .membershipBusy(let node):
            self.init(
                .membershipConflict, detail: "Node \(node) is being added, promoted or removed.",
                whatToDo: "Retry shortly.", requestID: requestID)
        case .nodeLagging(let node, let behind):
            self.init(
                .membershipConflict,
                detail: "Node \(node) is not connected to the leader, or is \(behind) log entries behind.",
                whatToDo: "Wait until 'hsmcluster nodes list' shows that it has caught up.",
                requestID: requestID)
        case .quorumAtRisk(let reachable, let voters):
            self.init(
                .membershipConflict,
                detail: "Only \(reachable) of the \(voters) remaining voters can be reached.",
                whatToDo: "First restore the other voters, or promote a new one.", requestID: requestID)
        case .nodeRemoved:
            self.init(
                .nodeRemoved, detail: "This node was removed from the cluster.", requestID: requestID)
        case .storageFailed(let reason):
            self.init(
                .storageReadOnly, detail: "This node has halted: \(reason).", requestID: requestID)
        case .diskFull(let nodes):
            let names = nodes.map(\.description).joined(separator: ", ")
            self.init(
                .diskFull,
                detail:
                    "No space is left on the disk of node \(names), which is required for writes.",
                requestID: requestID)
        case .upgradePending(let nodes):
            let names = nodes.map(\.description).joined(separator: ", ")
            self.init(
                .upgradePending,
                detail: "Node \(names) runs an older version that does not support this request.",
                requestID: requestID)
        case .catalog(let refusal):
            self.init(refusal, requestID: requestID)
        case .keyStoreNotFilled(let name, let missing, let count):
            self.init(.incomplete(name, missing, count), requestID: requestID)
        }
    }

    init(_ refusal: CatalogRefusal, requestID: RequestID?) {
        switch refusal {
        case .endpointUnknown(let name):
            self.init(.endpointUnknown, detail: "The cluster has no endpoint \(name).", requestID: requestID)
        case .keyStoreExists(let name):
            self.init(.keyStoreExists, detail: "Key store \(name) already exists.", requestID: requestID)
        case .keyStoreUnknown(let name):
            let detail = name.map { "There is no key store \($0)." } ?? "No key store has been created yet."
            self.init(.noKeyStore, detail: detail, requestID: requestID)
        case .keyStoreIncomplete(let name, let missing, let count):
            self.init(.incomplete(name, missing, count), requestID: requestID)
        case .recovery(let refusal):
            self.init(
                .init(rawValue: refusal.kind.rawValue), detail: refusal.detail, whatToDo: refusal.advice,
                requestID: requestID)
        case .keyStoreActive(let name):
            self.init(
                .keyStoreActive, detail: "Key store \(name) is active.", requestID: requestID)
        case .keyStoreNeeded(let name, let labels, let count):
            let more = count > labels.count ? " and \(count - labels.count) more" : ""
            self.init(
                .keyStoreNeeded,
                detail: "\(labels.joined(separator: ", "))\(more) would be lost with the key store \(name).",
                requestID: requestID)
        case .labelTaken(let label):
            self.init(
                .labelTaken, detail: "Another key has or had the label or number of \(label).",
                requestID: requestID)
        case .numberingDecided(let numbering):
            self.init(
                .numberingDecided, detail: "Labels are read as \(numbering.rawValue) numbers.",
                requestID: requestID)
        case .keyStoreUnfit(let name):
            let detail =
                name.map {
                    "The active key store \($0) is a software key store; its keys cannot be generated on an HSM."
                }
                ?? "There is no software key store."
            self.init(.keyStoreUnfit, detail: detail, requestID: requestID)
        case .requestConflict(let id):
            self.init(
                .requestIDConflict, detail: "Request id \(id) belongs to a request with other parameters.",
                requestID: requestID)
        case .labelAmbiguous(let label):
            self.init(
                .labelAmbiguous,
                detail:
                    "\(label) may have a hexadecimal number, so the next label number is ambiguous.",
                requestID: requestID)
        case .endpointWithdrawn(let name):
            self.init(
                .endpointWithdrawn, detail: "Endpoint \(name) was drained or removed by an operator.",
                requestID: requestID)
        case .keysNeedEndpoint(let name, let labels, let count):
            let more = count > labels.count ? " and \(count - labels.count) more" : ""
            self.init(
                .endpointNeeded,
                detail:
                    "Without endpoint \(name), \(labels.joined(separator: ", "))\(more) would lack verified "
                    + "replicas or a source of further copies.",
                requestID: requestID)
        case .endpointExists(let name):
            self.init(
                .endpointExists, detail: "Endpoint \(name) already exists.",
                requestID: requestID)
        case .tokenTaken(let name):
            self.init(
                .endpointTokenTaken, detail: "Endpoint \(name) already uses the same token.",
                requestID: requestID)
        case .objectUnknown(let number):
            self.init(
                .keyUnknown, detail: "No application object has the ID \(number).",
                whatToDo: "See 'hsmcluster keys list --all'.",
                requestID: requestID)
        case .partition(let refusal): self.init(refusal, requestID: requestID)
        case .objectRefused(let problem): self.init(problem, requestID: requestID)
        case .tooManyObjects(let limit):
            self.init(
                .invalidRequest, detail: "The limit of \(limit) application objects has been reached.",
                requestID: requestID)
        case .sealOutdated:
            self.init(
                .softwareStoreLocked,
                detail: "The passphrase of the software key store was changed concurrently.",
                whatToDo: "Run the command again.", requestID: requestID)
        case .credential(let refusal): self.init(refusal, requestID: requestID)
        case .access(let refusal): self.init(refusal, requestID: requestID)
        case .outOfBounds(let reason):
            self.init(
                .invalidRequest, detail: "The cluster rejected the request: \(reason).", requestID: requestID)
        case .loginClaimed, .pinRejected, .operationUnknown, .keyNotPending, .anotherAttemptWon,
            .notEnoughReplicas, .proofDiffers, .notAnOrphan, .notADuplicate:
            self.init(
                .internalError, detail: "The catalog rejected the request: \(refusal).", requestID: requestID)
        }
    }
}

/// A refusal to activate a store, in words.
struct Incompleteness {
    var name: String
    var missing: [MissingKey]
    var count: Int

    static func incomplete(_ name: String, _ missing: [MissingKey], _ count: Int) -> Incompleteness {
        Incompleteness(name: name, missing: missing, count: count)
    }
}

extension ManagementError {
    init(_ incompleteness: Incompleteness, requestID: RequestID?) {
        let (missing, count) = (incompleteness.missing, incompleteness.count)
        let list = missing.map { key in
            key.label + (key.endpoint.map { " on \($0)" } ?? "") + (key.reason.map { " (\($0))" } ?? "")
        }.joined(separator: "; ")
        let more = count > missing.count ? "; and \(count - missing.count) more" : ""
        self.init(
            .keyStoreIncomplete,
            detail: missing.isEmpty
                ? "Replication to key store \(incompleteness.name) was abandoned."
                : "The key store \(incompleteness.name) was not activated; it lacks \(list)\(more).",
            requestID: requestID)
    }
}
