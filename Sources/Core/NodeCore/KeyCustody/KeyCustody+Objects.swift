import ClusterModel
import KeyCatalog

// Token objects of applications on their way through the leader. Their keys are made as master keys are.

extension KeyCustody {
    mutating func startObjects(_ request: ObjectRequest, _ requestID: RequestID, _ asking: Asking) {
        switch request {
        case .generate(let application):
            switch masterKey(application, requestID, in: asking.partition) {
            case .success(let generate)?: startGeneration(generate, asking)
            case .failure(let problem)?: answer(asking.ticket, .refused(.catalog(.objectRefused(problem))))
            case nil:
                let key: ApplicationKey? =
                    supportsChosenProofs ? catalog.proofChoices(for: application).first : nil
                startObject(key ?? application, requestID, asking) { .object(.generate($0), $1) }
            }
        // First, so that neither an error nor an approval request reveals another partition's object.
        case .change(let number, _)
        where catalog.partition(ofObject: number) ?? asking.partition != asking.partition,
            .destroy(let number)
        where catalog.partition(ofObject: number) ?? asking.partition != asking.partition:
            answer(asking.ticket, .refused(.catalog(.objectUnknown(number))))
        case .change(let number, _) where catalog.denies(CKA.MODIFIABLE, ofObject: number),
            .destroy(let number) where catalog.denies(CKA.DESTROYABLE, ofObject: number):
            answer(asking.ticket, .refused(.catalog(.objectRefused(.readOnly))))
        // Whoever renames a key to a master key's label would get round the numbering.
        case .change(let number, let attributes) where KeyLabel.names(attributes):
            guard let refusal = refusal(toRename: number, attributes, in: asking.partition) else {
                fallthrough
            }
            answer(asking.ticket, .refused(.catalog(refusal)))
        case .create, .change, .destroy, .keep:
            var order = objectOrder(requestID, asking)
            order.version = request.createdKind?.commandVersion
            submit(.object(request, order), for: asking.ticket)
        }
    }

    /// What makes the master key that an application's key is by its label; nil for other keys. One that can be none is
    /// refused.
    func masterKey(_ application: ApplicationKey, _ requestID: RequestID, in slot: SlotNumber) -> Result<
        ClientRequest.GenerateKey, ObjectProblem
    >? {
        guard slot == Partition.defaultSlot, application.kind?.isPair == false,
            KeyLabel.names(application.template)
        else { return nil }
        guard let algorithm = application.masterAlgorithm else { return .failure(.masterLabel) }
        return .success(
            ClientRequest.GenerateKey(
                requestID: requestID, keyStore: nil, algorithm: algorithm,
                parameters: MasterKeyParameters(usage: application.masterUsage),
                template: application.template))
    }

    private func refusal(toRename number: UInt64, _ attributes: [ObjectAttribute], in slot: SlotNumber)
        -> CatalogRefusal?
    {
        guard
            let key = catalog.keys.values.first(where: {
                $0.number == number && $0.application?.kind?.isPair == false
            })
        else { return nil }
        guard slot != Partition.defaultSlot else { return .objectRefused(.masterLabel) }
        return catalog.labelRefusal(for: attributes, in: slot, key: key)
    }

    /// Has the log make an application's own key, or goes on waiting for it.
    mutating func startObject(
        _ application: ApplicationKey, _ requestID: RequestID, _ asking: Asking,
        command: (ApplicationKey, ObjectOrder) -> CatalogCommand
    ) {
        let ticket = asking.ticket
        if let key = catalog.key(ofRequest: requestID), key.application?.mechanism == application.mechanism,
            key.partition == asking.partition
        {
            return awaitKey(key, for: ticket)
        }
        if application.kind?.isPair == false,
            let refusal = catalog.labelRefusal(for: application.template, in: asking.partition)
        {
            return answer(ticket, .refused(.catalog(refusal)))
        }
        var (application, order) = (application, objectOrder(requestID, asking))
        if application.needsVersion16 { order.version = CatalogCommand.mechanismVersion }
        order.version = application.commandVersion ?? order.version
        // An older node would not store it.
        if order.owner == nil { application.isLocalCopy = nil }
        if !catalog.hasKeySafeguards { application.origin = nil }
        if asking.owner != nil,
            catalog.needsSingleReplica(application, in: asking.partition, minimum: settings.minimumReplicas)
        {
            application.isSingleReplica = true
            (order.minimumReplicas, order.repairSources) = (1, 0)
        }
        // The audit key can be replaced, so one replica is better than an unsigned log.
        let isAuditKey = requestID.isReserved && !requestID.generatesStorageKey
        if isAuditKey,
            catalog.auditKeyRefusal != nil
                || !catalog.canReplicate(application, minimum: order.minimumReplicas)
        {
            order.minimumReplicas = 1
            if supportsCapabilities {
                (application.isSingleReplica, order.repairSources, order.version) = (
                    true, 0, KeyCapabilities.version
                )
            }
        } else if application.isSingleReplica != true, let variant = KeyVariant(application),
            let refusal = policyRefusal(
                KeyShape(
                    variant, isImported: application.isImported == true,
                    isSealed: catalog.sealsKeys && application.masterAlgorithm != nil,
                    proofUse: application.proofUse),
                minimum: order.minimumReplicas)
        {
            guard isAuditKey else { return answer(ticket, .refused(refusal)) }
            order.minimumReplicas = 1
            return submit(command(application, order), for: ticket)
        }
        // A leader that has just begun may not know its own token hosts yet; then the saga waits for them.
        let able = catalog.endpointsAble(toHold: application, order.minimumReplicas)
        guard able.count >= order.minimumReplicas || able.count == catalog.presentEndpoints.count else {
            return answer(ticket, .refused(.catalog(.objectRefused(.mechanism))))
        }
        let usable = catalog.endpointsInService.filter { known.isUsable($0) && able.contains($0) }
        let isSettled = moment.now - since >= settings.leaderPatience
        guard usable.count >= order.minimumReplicas || !isSettled else {
            return answer(
                ticket, .refused(.notEnoughEndpoints(inService: usable, needed: order.minimumReplicas)))
        }
        let unavailable =
            application.isSingleReplica == true ? [] : placement(on: usable, able: able).missingSites
        guard unavailable.isEmpty || !isSettled else {
            return answer(ticket, .refused(.sitesUnavailable(unavailable)))
        }
        guard
            catalog.pendingKeys.count(where: { $0.partition == asking.partition }) < settings.pendingRequests
        else {
            return answer(ticket, .refused(.overloaded))
        }
        submit(command(application, order), for: ticket)
    }

    func objectOrder(_ requestID: RequestID, _ asking: Asking) -> ObjectOrder {
        var order = ObjectOrder(
            requestID: requestID, operation: asking.freshIdentifier,
            minimumReplicas: settings.minimumReplicas,
            repairSources: settings.repairSources, createdAt: asking.askedAt)
        order.owner = asking.owner
        return order
    }
}
