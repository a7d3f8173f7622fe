import ClusterModel
import LogModel

// Handing leadership over on purpose (Ongaro's dissertation §3.10): before a node is stopped, or because an
// operator wants another one to lead. The leader that is asked cannot see the end of it: whoever passed the
// request on learns of a new leader and decides.

/// A transfer that this leader has begun.
struct LeadershipTransfer: Sendable {
    var target: NodeID
    /// The request, if it has an id.
    var requestID: RequestID?
    /// Who asked; nobody when the leader is a witness or its disk is full or stalled.
    var tickets: [Ticket] = []
}

extension Node {
    /// Hands leadership over unless that has happened since the request was first taken.
    mutating func transferLeadership(once requestID: RequestID, for ticket: Ticket) {
        guard let noted = catalog.term(ofTransfer: requestID) else {
            return propose(.noteTransfer(requestID), for: .transfer(requestID, ticket))
        }
        if noted < log.term { return answer(ticket, .done) }
        if leading?.transfer != nil, leading?.transfer?.requestID == requestID {
            leading?.transfer?.tickets.append(ticket)
            return
        }
        transferLeadership(to: nil, requestID, for: ticket)
    }

    mutating func transferLeadership(
        to wanted: NodeID?, _ requestID: RequestID? = nil, for ticket: Ticket
    ) {
        if wanted == settings.id { return answer(ticket, .done) }
        if let wanted, !log.configuration.isVoter(wanted) {
            return answer(ticket, .refused(.nodeUnknown(wanted)))
        }
        if let wanted, isWitness(wanted) {
            return answer(ticket, .refused(.transferFailed(to: wanted, reason: "the node is a witness")))
        }
        guard let target = wanted ?? bestSuccessor else {
            return answer(ticket, .refused(.transferFailed(to: nil, reason: "no other voter can be reached")))
        }
        guard linkedPeers.contains(target) else {
            return answer(
                ticket, .refused(.transferFailed(to: target, reason: "the node is not connected")))
        }
        guard leading != nil, leading?.transfer == nil else {
            return answer(
                ticket, .refused(.transferFailed(to: target, reason: "another transfer is in progress")))
        }
        leading?.transfer = LeadershipTransfer(target: target, requestID: requestID, tickets: [ticket])
        ask(.transferLeadership(to: target))
    }

    /// The voter whose log is the most complete among those that can be reached.
    private var bestSuccessor: NodeID? { successors.first }

    /// The voters that can be reached and can lead, the most complete log first.
    var successors: [NodeID] {
        log.peers
            .filter { $0.isVoter && linkedPeers.contains($0.id) && $0.flow == .replicate && !$0.isFull }
            .filter { health(of: $0.id)?.isStorageImpeded != true && !isWitness($0.id) }
            .sorted { ($1.matchIndex, $0.id) < ($0.matchIndex, $1.id) }.map(\.id)
    }

    /// Consensus gives a transfer up that brings no new leader within an election timeout.
    mutating func checkTransfer() {
        guard let transfer = leading?.transfer, log.transferTarget != transfer.target else { return }
        leading?.transfer = nil
        // The target may still receive the message that starts its election.
        for ticket in transfer.tickets { answer(ticket, .refused(.timedOut)) }
    }
}
