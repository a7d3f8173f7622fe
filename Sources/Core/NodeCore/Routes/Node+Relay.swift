import ClusterModel

// Both ends of a call that crosses a peer link.

extension Node {
    mutating func relay(_ request: RelayRequest, for peer: NodeID) {
        // No response: "declined" would be wrong if another copy of the request was executed.
        guard request.receiver == life,
            routed.received[peer, default: ReplayWindow()].admit(request.sequence, of: request.incarnation)
        else { return }
        let caller = RoutedCalls.Caller.peer(
            peer, incarnation: request.incarnation, sequence: request.sequence)
        guard topologyMembers.contains(peer), !isFormer(peer), !isRemoved, !isWitness, !isWitness(peer),
            request.request.isRelayable,
            routed.calls.count < settings.pendingRequests,
            request.serialNumber == known.reachableToken(at: request.endpoint)?.serialNumber
        else { return respond(.declined, to: caller) }
        route(
            request.request, to: request.endpoint, scope: request.mayForward ? .direct : .node(settings.id),
            within: .milliseconds(request.deadlineMilliseconds), for: caller)
    }

    /// Does nothing unless the caller is a peer.
    mutating func respond(_ outcome: RelayResponse.Outcome, to caller: RoutedCalls.Caller) {
        guard case .peer(let peer, let incarnation, let sequence) = caller else { return }
        let response = RelayResponse(incarnation: incarnation, sequence: sequence, outcome: outcome)
        effects.send.append(PeerEnvelope(to: peer, message: .relayResponse(response)))
    }

    mutating func take(_ response: RelayResponse, from peer: NodeID) {
        let id = CallID(response.sequence)
        guard response.incarnation == life, routed.attempts[id]?.node == peer else { return }
        switch response.outcome {
        case .inProgress: routed.attempts[id]?.heardAt = moment.now
        case .succeeded(let reply): attemptEnded(id, .success(reply))
        case .failed(let failure): attemptEnded(id, .failure(failure))
        case .declined:
            let failure = EndpointFailure(.tokenHostLost, detail: "node \(peer) cannot use the endpoint now")
            attemptEnded(id, .failure(failure), wasStarted: false)
        }
    }

    mutating func relayLinkChanged(_ peer: NodeID, isUp: Bool) {
        guard !isUp else {
            routeReports.isStale = true
            routeReports.due = nil
            return
        }
        dropRoutes(through: peer)
        let failure = EndpointFailure(
            .tokenHostLost, detail: "the link to node \(peer) broke; the outcome is unknown")
        for id in routed.attempts.filter({ $0.value.node == peer }).keys.sorted() {
            attemptEnded(id, .failure(failure))
        }
    }
}
