import ClusterModel
import Dispatch
import KeyCatalog
import Logging
import NodeCore
import OperationWire

// Every use of a key by a node is authorized here. A request to a token host's socket is judged by this node's catalog.
// The sender may be ahead of that catalog, so the leader is consulted before a request is rejected.

extension KeyBoard {
    /// Judges an operation for the data path, where the token host sees the node instead of its client.
    func denial(of operation: OperationWire.Operation, with key: Directory.Key, by caller: KeyCaller)
        -> KeyDenial?
    {
        var attributes: [ObjectAttribute] = Directory.Key.Flags.uses.compactMap {
            key.flags.contains($0.flag) ? ObjectAttribute($0.attribute, true) : nil
        }
        for attribute in key.attributes where attribute.type == CKA.ALLOWED_MECHANISMS {
            attributes.append(ObjectAttribute(attribute.type, attribute.value))
        }
        let rules: KeyRules = KeyRules(
            key.number < ApplicationObjectLimits.firstNumber ? .master : .application, attributes,
            partition: key.partition, state: inactiveRecord(of: key)?.keyState ?? .active)
        return operation.keyRoles.lazy.compactMap { rules.denial(of: $0.1, by: caller) }.first
    }
}

extension NodeLoop {
    typealias CallCompletion = @Sendable (Result<EndpointReply, EndpointFailure>) -> Void

    private static let confirmationMilliseconds: Int64 = 1_500

    /// Sends a request of this node's services. A client's rules apply here, because the node that executes the request
    /// cannot tell it from the cluster's own.
    func route(
        _ endpoint: EndpointName, _ request: EndpointRequest, by caller: KeyCaller, via: NodeID?,
        deadline: Duration,
        completion: @escaping CallCompletion
    ) {
        guard caller == .cluster || catalog.denial(of: request, by: caller, isFromPeer: false) == nil else {
            return completion(
                .failure(
                    EndpointFailure(
                        .invalidRequest, detail: "\(request.name): the client may not use the key")))
        }
        route(endpoint, request, via: via, deadline: deadline, completion: completion)
    }

    /// Calls this node's token host of an endpoint; `completion` runs exactly once, on some queue.
    /// - Parameter peer: The member that sent the request, unless this node did.
    func call(
        _ endpoint: EndpointName, _ request: EndpointRequest, for peer: NodeID? = nil, deadline: Duration,
        completion: @escaping CallCompletion
    ) {
        dispatchPrecondition(condition: .onQueue(queue))
        let pinned = request.destinations.isEmpty ? [] : catalog.pinnedDestinations
        let isPinned = request.destination(notIn: pinned) == nil
        if isPinned,
            catalog.objection(
                to: request, at: endpoint, isFromPeer: peer != nil, isCurrent: health == .healthy) == nil
        {
            return callHost(endpoint, request, pinned: pinned, deadline: deadline, completion: completion)
        }
        let end = Clock.moment.now + deadline
        let patience = min(Self.confirmationMilliseconds, deadline.wholeMilliseconds / 2)
        // Not at once, because the effects of a step may still be in progress.
        queue.async { [self] in
            // If this node's disk is full, the leader responds with its own catalog.
            let id = ask(isPinned ? .confirmRead : .readCatalog, fresh: .fresh()) { [self] reply in
                queue.async { [self] in
                    resume(endpoint, request, for: peer, after: reply, until: end, completion)
                }
            }
            queue.asyncAfter(deadline: .now() + .milliseconds(Int(patience))) { [self] in cancel(id) }
        }
    }

    private func resume(
        _ endpoint: EndpointName, _ request: EndpointRequest, for peer: NodeID?, after reply: ClientReply,
        until end: Instant, _ completion: @escaping CallCompletion
    ) {
        let node = snapshot
        let sender = peer ?? node.settings.id
        var (pinned, isCurrent) = (node.catalog.pinnedDestinations, false)
        switch reply {
        case .committed(let index): isCurrent = index <= node.appliedIndex
        case .catalog(let view) where view.appliedIndex <= node.appliedIndex: isCurrent = true
        case .catalog(let view) where node.log.leader.map(node.isWitness) == false:
            pinned = view.pinnedDestinations
        default: break
        }
        // This kind of failure lets the sender try another node.
        let outdated = EndpointFailure(
            .tokenHostLost,
            detail: "\(request.name): the catalog of node \(node.settings.id) is not up to date")
        if let objection = node.catalog.objection(
            to: request, at: endpoint, isFromPeer: peer != nil, isCurrent: isCurrent)
        {
            let detail = "\(request.name): \(objection)"
            logger.warning("rejected a request of node \(sender): \(detail)", metadata: ["peer": "\(sender)"])
            return completion(
                .failure(isCurrent ? EndpointFailure(.invalidRequest, detail: detail) : outdated))
        }
        if let foreign = request.destination(notIn: pinned) {
            logger.warning(
                "node \(sender) asked to wrap a key for \(foreign.fingerprint), which is not pinned",
                metadata: ["endpoint": "\(endpoint)"])
            guard isCurrent else { return completion(.failure(outdated)) }
        }
        callHost(endpoint, request, pinned: pinned, deadline: end - Clock.moment.now, completion: completion)
    }
}
