import ClusterModel

// How a scenario may end. A single failure must not be visible to the application, except in the cases that
// docs/PKCS11.md and docs/operate/result-checks.md describe. Each rule below states one of them.

package enum Outcome: Hashable, CustomStringConvertible, Sendable {
    /// The result of a correct token, which for invalid input is its rejection.
    case correct
    case wrongResult
    case error(UInt64)

    package var description: String {
        switch self {
        case .correct: "success"
        case .wrongResult: "a wrong result"
        case .error(let value): returnValueName(value)
        }
    }

    fileprivate static let deviceError = error(CKR.DEVICE_ERROR)
}

struct Expectation {
    let scenario: Scenario
    /// Those that have begun.
    let failures: [InjectedFailure]
    let hsmCount: Int
    let followsFailure: Bool

    /// A stream sends at least this many requests before its input can exceed the limit.
    private static let firstUnkeptRequest = 3

    var outcomes: Set<Outcome> {
        guard failures.count <= 1, !followsFailure else {
            // Failures can add up to an outage, but they permit nothing that neither would permit everywhere.
            let outage: Set<Outcome> = followsFailure ? symptoms(of: .busy) : [.deviceError]
            return failures.reduce(outage.union([.correct])) { $0.union(symptoms(of: $1.kind)) }
        }
        guard let failure = failures.first else { return [.correct] }
        var allowed: Set<Outcome> = interruptsUnkeptStream(failure) ? [.deviceError] : []
        guard failure.scope == .everywhere || failure.scope == .hsm && hsmCount == 1 else {
            return allowed.union(exceptions(for: failure)).union([.correct])
        }
        if affectsScenario(failure.kind) { allowed.formUnion(symptoms(of: failure.kind)) }
        return mustFail(failure) ? allowed : allowed.union([.correct])
    }

    private var isInvalid: Bool { scenario.returnValue != CKR.OK }
    private var needsSecondHSM: Bool { scenario.usesMasterKey || isInvalid && !scenario.isLogin }
    private var usesHSM: Bool {
        !scenario.isLogin && ![.objectCreation, .objectDestruction, .objectList].contains(scenario)
    }

    /// The error of an HSM that takes the scenario's valid input for invalid.
    private var falseRejection: Outcome? {
        switch scenario {
        case .verification: .error(CKR.SIGNATURE_INVALID)
        case .unpadding: .error(CKR.ENCRYPTED_DATA_INVALID)
        case .unwrappedKey: .error(CKR.WRAPPED_KEY_INVALID)
        case .importedKey, .copiedKey: .error(CKR.ATTRIBUTE_VALUE_INVALID)
        default: nil
        }
    }

    /// What a failure may cause although other routes work.
    private func exceptions(for failure: InjectedFailure) -> Set<Outcome> {
        // The only HSM's result is discarded unless the same token host proves the master key in time.
        if hsmCount == 1, scenario.usesMasterKey,
            failure.kind.failsOperations
                || [.hang, .frozen, .unreachableWithLateProofs].contains(failure.kind)
        {
            return [.deviceError]
        }
        let losesSecondHSM = failure.scope == .hsm && hsmCount == 2
        switch failure.kind {
        case .busy, .queueFull, .overload:
            // A busy HSM is not absent, so a result that needs its confirmation is withheld.
            return needsSecondHSM && losesSecondHSM ? symptoms(of: failure.kind) : []
        case .hang, .frozen:
            // A rejection of padding waits no longer than a result, which is too short to find the second HSM absent.
            return scenario == .invalidUnpadding && losesSecondHSM ? [.deviceError] : []
        case .passwordRejected:
            // One rejection decides a login.
            return scenario == .login ? symptoms(of: failure.kind) : []
        case .inferredRejection: return hsmCount == 1 ? symptoms(of: failure.kind) : []
        case .policyRejection:
            // A policy belongs to the HSM, so its other routes are not tried.
            return hsmCount == 1 ? symptoms(of: failure.kind) : []
        case .wrongResults, .restartWithWrongResults:
            if hsmCount > 1, scenario == .unpadding { return [] }
            // A third HSM decides a dispute, except for streams that hold back different amounts.
            if hsmCount > 1, scenario == .verification || scenario.usesMasterKey && !scenario.isComparedStream
            {
                return hsmCount == 2 ? [.deviceError] : []
            }
            return symptoms(of: failure.kind)
        default: return []
        }
    }

    private func interruptsUnkeptStream(_ failure: InjectedFailure) -> Bool {
        switch failure.kind {
        case .inferredRejection, .wrongResults: false
        // The provider gives up the duplicate that would confirm the rejection.
        case .slow, .policyRejection, .unknownKey: scenario == .unkeptInvalidStream
        default: scenario.isUnkept && failure.request >= Self.firstUnkeptRequest
        }
    }

    /// What the application sees of a failure that it cannot avoid.
    private func symptoms(of kind: FailureKind) -> Set<Outcome> {
        switch kind {
        case .restart, .sessionsClosed, .connectionReset: return []
        // Several slow requests in a row can exceed the deadline.
        case .slow: return [.deviceError]
        case .unreachable, .unreachableWithLateProofs, .undelivered, .repliesLost, .frozen, .hang, .crash,
            .deviceError, .deviceRemoved:
            return [.deviceError]
        case .queueFull, .busy, .overload: return [.error(CKR.DEVICE_MEMORY), .deviceError]
        case .policyRejection: return [.error(CKR.KEY_FUNCTION_NOT_PERMITTED)]
        case .unknownKey: return [.error(CKR.KEY_HANDLE_INVALID)]
        case .passwordRejected:
            if scenario.isLogin { return [.error(CKR.PIN_INCORRECT)] }
            // A change that may have been applied has no definite error.
            let isChange = [.objectCreation, .keptKey, .objectDestruction].contains(scenario)
            return Set([.error(CKR.USER_NOT_LOGGED_IN)] + (isChange ? [.deviceError] : []))
        case .inferredRejection: return falseRejection.map { [$0] } ?? []
        case .wrongResults, .restartWithWrongResults:
            guard usesHSM, !isInvalid else { return [] }
            if scenario == .verification || scenario == .unpadding { return symptoms(of: .inferredRejection) }
            let releasesOutput = [.stream, .comparedStream, .sessionKeyStream].contains(scenario)
            let differentReplay: Set<Outcome> = releasesOutput ? [.error(CKR.FUNCTION_FAILED)] : []
            return differentReplay.union([scenario.usesMasterKey ? .deviceError : .wrongResult])
        }
    }

    private func affectsScenario(_ kind: FailureKind) -> Bool {
        switch kind {
        case .restart, .sessionsClosed, .connectionReset: false
        case .unreachable, .unreachableWithLateProofs, .undelivered, .queueFull, .repliesLost, .frozen: true
        case .slow: usesHSM && ![.single, .compared, .unpadding, .verification].contains(scenario)
        case .hang, .crash, .deviceError, .deviceRemoved, .busy: usesHSM
        case .overload: needsSecondHSM || scenario == .unpadding
        case .policyRejection, .unknownKey:
            usesHSM && ![.generatedKey, .importedKey, .copiedKey].contains(scenario)
        case .passwordRejected: scenario != .wrongPassword
        case .inferredRejection: falseRejection != nil
        case .wrongResults, .restartWithWrongResults: usesHSM && !isInvalid
        }
    }

    /// Whether a failure of all token hosts leaves no way to the right result.
    private func mustFail(_ failure: InjectedFailure) -> Bool {
        guard affectsScenario(failure.kind) else { return false }
        switch failure.kind {
        case .slow: return false
        case .overload: return failure.request == 0 && hsmCount > 1
        // Later requests may not need what has failed. Nothing outside the HSM knows a generated key's results.
        case .wrongResults, .restartWithWrongResults: return failure.request == 0 && scenario != .generatedKey
        case .policyRejection, .unknownKey, .passwordRejected, .inferredRejection: return failure.request == 0
        // A rejection is returned if the second HSM is absent, and the last requests of a kept key need no HSM.
        default: return failure.request == 0 || !isInvalid && scenario != .keptKey
        }
    }
}
