// A full HSM is marked in a field that older nodes accept and ignore, because failures are relayed between nodes.

extension EndpointFailure {
    private static let fullFunction = "full"

    /// Begins the reason for abandoning a key that full HSMs could not store.
    package static let fullReason = "too many HSMs are full"
    package static let fullRemedy = "Destroy unused keys, purge deleted ones or enlarge the HSM's partition."

    /// - Parameter call: The call that failed.
    package static func full(_ call: String) -> EndpointFailure {
        EndpointFailure(
            .returnValue, function: fullFunction, returnValue: CKR.DEVICE_MEMORY,
            detail: "the HSM is full (\(call))")
    }

    /// The HSM works, but has no room for another object.
    package var isFull: Bool { kind == .returnValue && function == Self.fullFunction }

    /// Whether a request that a client waits for should not be repeated on this HSM.
    package var isFinal: Bool { isPolicyRefusal || isFull }
}
