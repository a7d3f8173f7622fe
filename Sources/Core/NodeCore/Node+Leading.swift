import ClusterModel
import Gossip
import KeyCatalog

// Where the machines of a leader meet: changes of the members come first, then the custody of the keys goes on with
// what the catalog says now. Its proposals, calls and answers are carried out here, in order.

/// What only a leader does and knows, forgotten as soon as it no longer leads.
struct LeaderWork: Sendable {
    /// True once an entry of this term is applied: everything committed before is in the catalog.
    var isReady = false
    /// True while a migration has been proposed and not applied.
    var isMigrating = false
    /// Leadership on its way to another node.
    var transfer: LeadershipTransfer?
    var members = MemberCustody()
    /// Proposals under way that nobody waits for, by name.
    var upkeep: Set<String> = []
    /// What has been given to the log and has no place in it yet, by token.
    var proposals: [UInt64: Proposal] = [:]
    /// What has a place and is not committed.
    var uncommitted: [LogIndex: Proposal] = [:]
    /// Reads that wait for a majority, by token.
    var reads: [UInt64: PendingRead] = [:]
    var custody: KeyCustody
    /// What the calls are for that custody has made.
    var errands: [CallID: KeyCustody.Errand] = [:]
    /// When the work was last gone on with.
    var continuedAt: Instant?
    /// When the recorded topology is next compared with what the nodes report.
    var topologyDue: Instant?
    /// The cluster had no keys at some time in this term, so it is new rather than upgraded.
    var sawEmptyCatalog = false

    /// Whether anything may have changed since.
    func isDue(at now: Instant, every period: Duration) -> Bool {
        guard isReady else { return false }
        return members.isDirty || custody.isDirty || continuedAt.map { now - $0 >= period } ?? true
    }

    /// Who waits for an answer.
    var tickets: [Ticket] {
        (members.change.map { [$0.ticket] } ?? []) + (transfer?.tickets ?? []) + custody.tickets
    }
}

extension Node {
    /// Why the endpoint cannot be enrolled. Only the leader knows.
    package func enrolmentProblem(of name: EndpointName) -> String? {
        leading?.custody.endpoints[name]?.enrolProblem
    }

    /// Runs after every event; does nothing unless something changed or time has passed.
    mutating func continueLeading() {
        if settings.planted("hasty-configuration") { careForMembers { $0.advance($1, &$2) } }
        guard leading?.isDue(at: moment.now, every: settings.tick) == true, !isWitness else { return }
        leading?.continuedAt = moment.now
        careForMembers { $0.advance($1, &$2) }
        establishIdentity()
        var view = ObservedView(gossip, of: settings.id)
        view.hasOlderMembers = !members(olderThan: KeyEscrow.sourcesVersion).isEmpty
        view.commonVersion = commonVersion
        stepCustody(.continued(view))
    }

    mutating func stepCustody(_ event: KeyCustody.Event) {
        guard leading != nil, !isWitness else { return }
        var effects: [KeyCustody.Effect] = []
        leading?.custody.step(event, at: moment, knowing: &known, into: &effects)
        for effect in effects {
            switch effect {
            case .propose(let command, let step): propose(command, for: .custody(step))
            case .submit(let command, let ticket): propose(command, for: .client(ticket))
            case .call(let endpoint, let request, let errand):
                let id = route(
                    request, to: endpoint, scope: .any, within: settings.deadline(of: request), for: .leader)
                leading?.errands[id] = errand
            case .answer(let ticket, let reply): answer(ticket, reply)
            case .notice(let notice): self.effects.notices.append(notice)
            }
        }
    }

    /// Upkeep that this node does itself as the leader, named so that it is not proposed twice.
    mutating func proposeUpkeep(_ name: String, _ command: CatalogCommand) {
        guard leading?.upkeep.insert(name).inserted == true else { return }
        propose(command, for: .upkeep(name))
    }
}
