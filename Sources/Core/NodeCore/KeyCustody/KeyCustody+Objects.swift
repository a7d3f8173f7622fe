import ClusterModel
import KeyCatalog

// Token objects of applications on their way through the leader. Their keys are made as master keys are.

extension KeyCustody {
    mutating func startObjects(_ request: ObjectRequest, _ requestID: RequestID, _ asking: Asking) {
        switch request {
        case .generate(let application):
            switch masterKey(application, requestID) {
            case .success(let generate)?: startGeneration(generate, asking)
            case .failure(let problem)?: answer(asking.ticket, .refused(.catalog(.objectRefused(problem))))
            case nil:
                startObject(
                    application, requestID, for: asking.ticket,
                    .object(request, objectOrder(requestID, asking)))
            }
        case .change(let number, _) where catalog.denies(ObjectNumbers.modifiable, ofObject: number),
            .destroy(let number) where catalog.denies(ObjectNumbers.destroyable, ofObject: number):
            answer(asking.ticket, .refused(.catalog(.objectRefused(.readOnly))))
        // Whoever renames a key to a master key's label would get round the numbering.
        case .change(let number, let attributes) where KeyLabel.names(attributes) && isSecretKey(number):
            answer(asking.ticket, .refused(.catalog(.objectRefused(.masterLabel))))
        case .create, .change, .destroy, .keep:
            submit(.object(request, objectOrder(requestID, asking)), for: asking.ticket)
        }
    }

    /// What makes the master key that an application's key is by its label; nil for other keys. One that can be none is
    /// refused.
    func masterKey(_ application: ApplicationKey, _ requestID: RequestID) -> Result<
        ClientRequest.GenerateKey, ObjectProblem
    >? {
        guard application.kind?.isPair == false, KeyLabel.names(application.template) else { return nil }
        guard let algorithm = application.masterAlgorithm else { return .failure(.masterLabel) }
        return .success(
            ClientRequest.GenerateKey(
                requestID: requestID, keyStore: nil, algorithm: algorithm, comment: "",
                usage: application.masterUsage, template: application.template))
    }

    private func isSecretKey(_ number: UInt64) -> Bool {
        catalog.keys.values.contains { $0.number == number && $0.application?.kind?.isPair == false }
    }

    /// Has the log make an application's own key, or goes on waiting for it.
    mutating func startObject(
        _ application: ApplicationKey, _ requestID: RequestID, for ticket: Ticket, _ command: CatalogCommand
    ) {
        if let key = catalog.key(ofRequest: requestID), key.application?.mechanism == application.mechanism {
            return awaitKey(key, for: ticket)
        }
        if let kind = application.kind,
            let refusal = policyRefusal(
                KeyShape(kind, isMasterKey: false, isImported: application.isImported == true),
                minimum: settings.minimumReplicas)
        {
            // The audit key can be replaced, so one replica is better than an unsigned log.
            guard requestID.isReserved, kind.isPair, case .object(let request, var order) = command else {
                return answer(ticket, .refused(refusal))
            }
            order.minimumReplicas = 1
            return submit(.object(request, order), for: ticket)
        }
        // A leader that has just begun may not know its own token hosts yet; then the saga waits for them.
        let able = catalog.endpointsAble(toHold: application, settings.minimumReplicas)
        guard able.count >= settings.minimumReplicas || able.count == catalog.presentEndpoints.count else {
            return answer(ticket, .refused(.catalog(.objectRefused(.mechanism))))
        }
        let usable = catalog.endpointsInService.filter { known.isUsable($0) && able.contains($0) }
        let isSettled = moment.now - since >= settings.leaderPatience
        guard usable.count >= settings.minimumReplicas || !isSettled else {
            return answer(
                ticket, .refused(.notEnoughEndpoints(inService: usable, needed: settings.minimumReplicas)))
        }
        let unavailable = missingSites(covered: usable, able: able)
        guard unavailable.isEmpty || !isSettled else {
            return answer(ticket, .refused(.sitesUnavailable(unavailable)))
        }
        guard catalog.pendingKeys.count < settings.pendingRequests else {
            return answer(ticket, .refused(.overloaded))
        }
        submit(command, for: ticket)
    }

    func objectOrder(_ requestID: RequestID, _ asking: Asking) -> ObjectOrder {
        ObjectOrder(
            requestID: requestID, operation: asking.freshIdentifier,
            minimumReplicas: settings.minimumReplicas,
            repairSources: settings.repairSources, createdAt: asking.askedAt)
    }
}
