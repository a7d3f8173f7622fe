// A request can need several commands, as when the first key also creates its key store.

extension RequestID {
    /// The ID of another command that this request needs. The catalog rejects two commands that share an ID.
    package func derived(for step: String) -> RequestID {
        RequestID(bytes: Array(SHA256.hash(bytes + Array(step.utf8)).prefix(16))) ?? self
    }
}
