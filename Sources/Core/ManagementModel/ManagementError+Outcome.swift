// What an error says about a change. Status 504 leaves the outcome open; any other means that it will not be applied.

import ClusterModel

extension ManagementError {
    /// - Parameter cause: Why the outcome cannot be determined, in full sentences.
    package init(unknownOutcome cause: String, requestID: RequestID?) {
        self.init(
            .outcomeUnknown, detail: "The change may have been applied, or may be applied later. \(cause)",
            requestID: requestID)
    }

    package var isOutcomeUnknown: Bool { httpStatus == 504 }

    /// Whether the node or the replicated log is unavailable, whatever the request is.
    package var isNodeUnavailable: Bool { httpStatus == 503 && code.definition.topic == .nodes }

    /// Whether it is a verdict on the request itself, which also holds for earlier attempts with the same ID.
    package var coversEarlierAttempts: Bool {
        // A caller can lose access between two attempts, and a membership change can conflict with its own first one.
        code == .generationFailed
            || (400..<500).contains(httpStatus) && !code.definition.deniesAccess
                && code.definition.topic != .nodes
    }
}
