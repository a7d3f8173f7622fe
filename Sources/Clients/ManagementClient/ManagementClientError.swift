// Why a call did not succeed, told so that a person knows what to do and a script knows whether to repeat.

import ClusterModel
import ManagementModel

/// Why a call to the cluster did not succeed.
package struct ManagementClientError: Error, Hashable, Sendable {
    /// What kind of failure it is.
    package enum Kind: Hashable, Sendable {
        /// The cluster answered, with this refusal.
        case problem(ManagementError)
        /// No node could be reached.
        case unreachable
        /// No answer before the deadline.
        case timeout
        /// A certificate or key is missing, unusable, or not accepted by either side.
        case certificate
        /// The configuration of this client is wrong.
        case configuration
        /// Something answered that does not speak this API.
        case unexpectedAnswer
    }

    /// What kind of failure it is.
    package var kind: Kind
    /// A few words.
    package var title: String
    /// What happened, one or more sentences; names every node that was tried.
    package var detail: String
    package var whatToDo: String
    /// True when the request may have reached the cluster, which then may have acted on it: the same request
    /// id has to be used when it is repeated.
    package var mayHaveArrived: Bool
    /// The request's id, for calls that change something.
    package var requestID: RequestID?

    init(
        _ kind: Kind, title: String, detail: String, whatToDo: String, mayHaveArrived: Bool = false,
        requestID: RequestID? = nil
    ) {
        self.kind = kind
        self.title = title
        self.detail = detail
        self.whatToDo = whatToDo
        self.mayHaveArrived = mayHaveArrived
        self.requestID = requestID
    }

    package init(_ problem: ManagementError, requestID: RequestID?) {
        self.init(
            .problem(problem), title: problem.title, detail: problem.detail, whatToDo: problem.whatToDo,
            mayHaveArrived: problem.isOutcomeUnknown, requestID: problem.requestID ?? requestID)
    }
}

extension ManagementClientError: CustomStringConvertible {
    /// Title, detail and advice on one line.
    package var description: String { "\(title): \(detail) \(whatToDo)" }
}

/// What one node did with a call, when it was not an answer.
struct NodeFailure: Error, Hashable, Sendable {
    enum Kind: Int, Hashable, Sendable, Comparable {
        // In the order in which they are worth telling when nodes fail in different ways.
        case refused, nameUnknown, silent, broken, foreign, hostName, authority, notYetValid, expired
        case clientCertificate, problem

        static func < (left: Kind, right: Kind) -> Bool { left.rawValue < right.rawValue }
    }

    var node: String
    var kind: Kind
    var reason: String
    /// True when the request may have been read by the node.
    var mayHaveArrived = false
    var problem: ManagementError?
}

extension ManagementClientError {
    /// The error to show when no node gave an answer.
    static func summary(
        of failures: [NodeFailure], isOutOfTime: Bool, requestID: RequestID?
    ) -> ManagementClientError {
        let mayHaveArrived = failures.contains { $0.mayHaveArrived }
        // A witness is never ready, which must not hide the error of a full member.
        let worst = failures.max {
            $0.kind < $1.kind
                || $0.kind == $1.kind && $0.problem?.code == .notReady && $1.problem?.code != .notReady
        }
        if let problem = worst?.problem {
            var error = ManagementClientError(problem, requestID: requestID)
            error.mayHaveArrived = error.mayHaveArrived || mayHaveArrived
            return error
        }
        let detail = failures.map { "\($0.node): \($0.reason)." }.joined(separator: " ")
        func make(_ kind: Kind, _ title: String, _ whatToDo: String) -> ManagementClientError {
            ManagementClientError(
                kind, title: title, detail: detail, whatToDo: whatToDo, mayHaveArrived: mayHaveArrived,
                requestID: requestID)
        }
        switch worst?.kind {
        case .clientCertificate:
            return make(
                .certificate, "The cluster does not accept this client's certificate",
                "Use an unexpired certificate issued by the cluster's CA.")
        case .expired:
            return make(
                .certificate, "The node's certificate or its CA has expired", "See 'hsmcluster renew --help'."
            )
        case .notYetValid:
            return make(.certificate, "The node's certificate is not valid yet", "Check the clocks.")
        case .authority:
            return make(
                .certificate, "The node's certificate was not issued by the configured CA",
                "Check that 'authority' (--ca) is this cluster's CA.")
        case .hostName:
            return make(
                .certificate, "The node's certificate is for another address",
                "Use an address listed in the certificate, or reissue the certificate for this address.")
        case .foreign:
            return make(
                .unexpectedAnswer, "This is not a node's management API",
                "Check the address and port. The API uses HTTPS.")
        default:
            if isOutOfTime || worst?.kind == .silent {
                return make(
                    .timeout, "Request timed out",
                    mayHaveArrived && requestID != nil
                        ? "Retry with the same request id." : "Check the nodes, or increase the timeout.")
            }
            if mayHaveArrived, requestID != nil {
                return make(
                    .unreachable, "The connection was lost before the response",
                    "Retry with the same request id.")
            }
            return make(
                .unreachable, "No node can be reached",
                "Check that the nodes are running and that the configured addresses are correct.")
        }
    }
}

extension ManagementClientError {
    /// The error that the cluster returned, if it responded.
    package var clusterError: ManagementError? {
        if case .problem(let problem) = kind { problem } else { nil }
    }

    /// Whether a change may take effect despite this error.
    package var isOutcomeUnknown: Bool {
        clusterError?.isOutcomeUnknown ?? (mayHaveArrived && requestID != nil)
    }

    /// What to report if an earlier attempt at the same change may have reached the cluster.
    var afterUnresolvedAttempt: ManagementClientError {
        if isOutcomeUnknown || clusterError?.coversEarlierAttempts == true { return self }
        return ManagementClientError(
            ManagementError(unknownOutcome: detail, requestID: requestID), requestID: requestID)
    }

    /// What to report if the cluster became unavailable for a read, such as of progress, after it accepted a change.
    func following(change id: RequestID) -> ManagementClientError {
        let isUnavailable =
            kind == .unreachable || kind == .timeout || clusterError?.isNodeUnavailable == true
        guard requestID == nil, isUnavailable else { return self }
        let problem = ManagementError(
            .outcomeUnknown,
            detail: "The cluster accepted the request, but its result cannot be read. \(detail)")
        return ManagementClientError(problem, requestID: id)
    }
}
