internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// Gives each failure of the call engine its PKCS#11 return value, and the explanation for the provider's log.

extension Refusal {
    init(_ error: CallError, in view: DirectoryView) {
        if error.isKeyRefusal {
            self.init(CKR_DEVICE_ERROR, "no available HSM accepts this session key")
        } else if let reply = error.reply {
            self.init(CK_RV(clamping: reply.returnValue), reply.reason)
        } else {
            self.init(
                error.failure.returnValue, error.failure.reason(deadline: view.directory.deadlineMilliseconds)
            )
        }
        cause = error
        guard error.isOutcomeUnknown else { return }
        var reason: String =
            "the change may still be applied; repeat the call. The last attempt failed: \(explanation)"
        if case .deadlineExceeded = error.failure {
            reason =
                "the cluster did not complete the change in time, and may still apply it; see 'hsmcluster status'"
        }
        self = Refusal(CKR_DEVICE_ERROR, reason)
        cause = error
        cause?.reply = nil
    }
}

extension CallFailure {
    fileprivate var returnValue: CK_RV {
        switch self {
        case .busy, .untestedRejection: CKR_DEVICE_MEMORY
        case .missingKey, .unsuitable: CKR_KEY_HANDLE_INVALID
        case .missingMechanism: CKR_MECHANISM_INVALID
        case .outdatedHost: CKR_FUNCTION_NOT_SUPPORTED
        case .loginWithdrawn: CKR_USER_NOT_LOGGED_IN
        case .tooLarge: CKR_DATA_LEN_RANGE
        case .replayDiffers: CKR_FUNCTION_FAILED
        case .deadlineExceeded, .noEndpoint, .rejected, .allFailed, .deviceError, .crashedHosts,
            .disagreement,
            .unconfirmed, .confirmationOverdue, .invalidInput, .disputedInput, .disputedPackage, .unproved,
            .damagedKey, .deferred, .streamLost, .comparisonInterrupted, .keysNotCompared:
            CKR_DEVICE_ERROR
        }
    }

    /// Nil if the usual explanation of the return value applies.
    fileprivate func reason(deadline milliseconds: UInt32) -> String? {
        switch self {
        case .deadlineExceeded:
            "no HSM completed a call within \(milliseconds) ms. If a node is reachable and 'hsmcluster status' shows "
                + "no failure, the cluster is overloaded: use fewer threads, or raise deadline-milliseconds in "
                + "provider.conf"
        case .crashedHosts:
            "a call crashed the HSM's module in two token hosts and was not sent to another. Check the call's "
                + "mechanism and parameters; the audit log has details under token-host.crash"
        case .disagreement: "the HSMs returned different results"
        case .unconfirmed:
            "a result was refused because no second HSM confirmed it, as the cluster's resultChecks setting "
                + "requires. Two HSMs in service must have the key and the mechanism"
        case .confirmationOverdue:
            "a result was refused because the HSM that must confirm it is busy or slow. Repeat the call. If this "
                + "recurs, use fewer threads, or raise deadline-milliseconds in provider.conf"
        case .comparisonInterrupted:
            "a multi-part operation was interrupted on one of the two HSMs that check it, and its input is too long "
                + "for the provider to send again. Repeat the operation"
        case .streamLost:
            "a multi-part operation was interrupted, and its input is too long for the provider to send again. "
                + "Repeat the operation"
        case .untestedRejection:
            "an HSM has rejected the input, but is too busy or too full to show that it accepts valid input. Repeat "
                + "the call"
        case .disputedInput: "one HSM has rejected input that another accepts"
        case .disputedPackage: "one HSM cannot restore a session key that another has generated"
        case .unproved: "the only available HSM was lost before it had checked the master key"
        case .damagedKey: "every replica of the key is damaged; see 'hsmcluster status'"
        case .loginWithdrawn: "the login is no longer accepted; the audit log has the cause"
        case .deferred: "the cluster has not generated its storage key yet; see 'hsmcluster status'"
        case .busy, .noEndpoint, .rejected, .allFailed, .unsuitable, .deviceError, .invalidInput, .missingKey,
            .missingMechanism, .outdatedHost, .tooLarge, .replayDiffers, .keysNotCompared:
            nil
        }
    }
}
