import ManagementModel

// A witness serves only reads of its status and catalog. It rejects every other request before reading the body, which
// may contain a component or a password, with an error on which clients try the next node.

extension Routes {
    /// Reads that call an HSM or take a ticket, and the readiness check, which keeps load balancers away.
    private static let readsOfFullMembers = Set(
        [
            API.isReady.info, API.listTokenObjects.info, API.surveyToken.info, API.compareObject.info,
            API.discoverMasterKeys.info,
            API.getRecovery.info, API.getTicketCard.info,
        ].map(\.id))

    func excludingWitness(_ handler: @escaping Handler, of operation: OperationInfo) -> Handler {
        guard operation.method == .post || Self.readsOfFullMembers.contains(operation.id) else {
            return handler
        }
        return { [service] request, context in
            guard !service.node.isWitness else {
                throw ManagementError(
                    .notReady, detail: "This node is a witness, which uses no keys and accepts no changes.",
                    whatToDo:
                        "Use a node that is not a witness. 'hsmcluster nodes list' shows which are alive.")
            }
            return try await handler(request, context)
        }
    }
}
