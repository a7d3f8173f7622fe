import ClusterModel
import OperationWire
internal import Synchronization

// Chooses how the result of a call is checked. docs/design/results.md explains the checks.

package struct CallCheck: Sendable {
    package var rule: ResultVote.Rule
    /// The role of a request that goes to one HSM, because its result is checked in another way.
    package var role: OperationRequest.CheckRole?
    /// The output cannot be compared, so the driver must first compare the keys that come from a master key.
    package var comparesKeys: Bool = false
    /// The caller can do without this call, and waits only briefly.
    package var isOptional: Bool = false
    /// The call confirms another, whose result may be used alone only if no HSM for this one is present.
    package var isConfirmation: Bool
    /// If an HSM refuses the call, the caller would rather compare another one than use a single result.
    package var hasAlternative: Bool = false
    package var type: CallType = CallType()
    package var valueForBadInput: UInt64?
    /// A further return value that the caller reports as invalid input, and that therefore needs confirmation.
    package var otherValueForBadInput: UInt64?
    /// False if the input can make a correct HSM differ from the others.
    package var canProveFault: Bool = true
    /// An HSM may add randomness of its own, which repeating the call shows.
    package var mayBeRandomized: Bool = false
    /// Another call has shown that all HSMs do so.
    package var isKnownRandomized: Bool = false

    package init(
        rule: ResultVote.Rule = .first, role: OperationRequest.CheckRole? = nil, isConfirmation: Bool = false
    ) {
        self.rule = rule
        self.role = role
        self.isConfirmation = isConfirmation
    }
}

/// The properties of a call that determine its check.
package struct CheckSubject: Sendable {
    package enum Keys: Sendable {
        case none
        /// None comes from a master key.
        case ordinary
        /// The operation's own key is a stored master key.
        case master
        /// It is a session key that comes from one.
        case derived
        /// Only a further key, such as a wrapped one, is or comes from a master key.
        case otherFromMaster
        /// A factory key, with which token hosts compute in software.
        case factory
    }

    package var keys: Keys
    package var isComparable: Bool = true
    /// Nodes have their unchecked results proved in a request of their own.
    package var provesSeparately: Bool = false
    fileprivate var givesResult: Bool = true
    fileprivate var removesPadding: Bool = false
    /// The check before its rule is chosen.
    fileprivate var uncompared: CallCheck = CallCheck()

    /// - Parameter operation: Nil for a deterministic request over a token host's socket.
    package init(_ operation: Operation?, keys: Keys) {
        self.keys = keys
        guard var operation else { return }
        uncompared.type = CallType(operation)
        removesPadding = operation.removesPadding
        switch operation {
        case .diversify: return
        case .streamBegin(_, let function, let key, let mechanism):
            operation = .data(function, key: key, mechanism, input: [], signature: [])
        default: break
        }
        (isComparable, givesResult) = (operation.isComparable, operation.givesResult)
        uncompared.valueForBadInput = operation.valueForBadInput
        uncompared.canProveFault = operation.canProveFault
        uncompared.mayBeRandomized = operation.mayBeRandomized
    }
}

/// Safe to use from any thread.
package final class CheckSelector: Sendable {
    /// Counts the calls from which `resultChecks.sample` is drawn.
    private let candidates: Atomic<UInt64> = Atomic(0)

    package init() {}

    /// - Parameters:
    ///   - settings: Nil if the nodes are too old to support checks.
    ///   - maySample: False if a session key can rightly have another value on each HSM.
    package func check(
        for subject: CheckSubject, among eligible: EndpointSet, of table: RouteTable, settings: ResultChecks?,
        maySample: () -> Bool = { true }
    ) throws(CallError) -> CallCheck {
        var check: CallCheck = subject.uncompared
        guard let settings else { return check }
        let hasSecond: Bool = table.router.deviceCount(eligible) > 1
        let masterRule: ResultVote.Rule = ResultVote.Rule(forMasterKeys: settings.masterKeys)
        /// Behind the long queue of the last of several HSMs, result and proof would not fit into one deadline.
        var isQueued: Bool {
            masterRule == .compared && table.endpointCount > 1 && table.router.isSaturated(eligible)
        }
        switch subject.keys {
        case .none: break
        case .factory: check.rule = masterRule == .first ? .first : .sampled
        case _ where masterRule == .first, .ordinary:
            check.rule = try ordinaryRule(for: subject, settings, maySample: maySample, hasSecond: hasSecond)
        case _ where subject.isComparable && (hasSecond || subject.provesSeparately || isQueued):
            check.rule = masterRule
        case .derived where subject.isComparable, .master:
            // The token host proves the master key, and counts the result as unchecked.
            if masterRule == .required, subject.isComparable || subject.givesResult {
                throw CallError(.unconfirmed)
            }
        case .derived, .otherFromMaster: check.comparesKeys = subject.givesResult
        }
        return check
    }

    private func ordinaryRule(
        for subject: CheckSubject, _ settings: ResultChecks, maySample: () -> Bool, hasSecond: Bool
    ) throws(CallError) -> ResultVote.Rule {
        if subject.removesPadding { return hasSecond ? .paired : .first }
        guard subject.isComparable, subject.givesResult, hasSecond || settings.isSampleRequired,
            settings.samples(call: candidates.add(1, ordering: .relaxed).newValue), maySample()
        else { return .first }
        guard hasSecond else { throw CallError(.unconfirmed) }
        return ResultVote.Rule(forSample: settings)
    }
}
