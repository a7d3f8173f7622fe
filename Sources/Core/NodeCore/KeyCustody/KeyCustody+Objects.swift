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
                startObject(key ?? application, requestID, importedCheckValue: nil, asking)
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
            order.version = request.commandVersion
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

    func objectOrder(_ requestID: RequestID, _ asking: Asking) -> ObjectOrder {
        var order = ObjectOrder(
            requestID: requestID, operation: asking.freshIdentifier,
            minimumReplicas: settings.minimumReplicas,
            repairSources: settings.repairSources, createdAt: asking.askedAt)
        order.owner = asking.owner
        return order
    }
}
