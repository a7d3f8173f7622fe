import ClusterModel
import Diversification
import KeyCatalog
import ManagementModel
import NodeCore

// Campaigns. The leader takes the cards one page after the other: it derives their new keys through its token hosts and
// logs the page with the place up to which it has come. The next leader goes on there; a page that two leaders took
// counts once.

/// Bounds of a campaign.
private enum CampaignLimits {
    /// How many cards a log entry holds.
    static let page = 250
    /// How many requests to token hosts are in progress at once.
    static let parallel = 8
    /// How long a leader waits when no endpoint derives, or the log takes nothing.
    static let pause = Duration.seconds(1)
}

extension ClusterCards {
    /// The campaigns, oldest first.
    package func campaigns() async throws(ManagementError) -> [CampaignInfo] {
        let campaigns = try await askCredentials(.campaigns, for: \.campaigns)
        var infos: [CampaignInfo] = []
        for campaign in campaigns { infos.append(try await info(campaign)) }
        return infos
    }

    package func startCampaign(
        _ request: StartCampaign, requestID: RequestID
    ) async throws(ManagementError) -> CampaignInfo {
        // A campaign records the methods of its types for the master key in use.
        let (active, types) = await onLoop { loop in
            let catalog = loop.snapshot.catalog
            let active = catalog.activeMasterKey
            let types = catalog.credentials.presentTypes.filter { type in
                (request.type ?? type.name) == type.name
                    && catalog.outdatedCount(type: type.number, active?.operation) > 0
            }
            return (
                active,
                types.map { type in
                    let recorded = active.flatMap {
                        catalog.credentials.binding(type: type.number, masterKey: $0.operation)
                    }
                    return (type, recorded?.method ?? type.method)
                }
            )
        }
        for (type, method) in types { try checkMethod(type, method, active, requestID) }
        return try await campaign(.startCampaign(requestID, type: request.type), requestID)
    }

    /// Stops a campaign.
    package func cancelCampaign(
        _ id: RequestID, requestID: RequestID
    ) async throws(ManagementError) -> CampaignInfo {
        try await campaign(.cancelCampaign(id), requestID)
    }

    private func campaign(
        _ command: CredentialCommand, _ requestID: RequestID
    ) async throws(ManagementError) -> CampaignInfo {
        try await info(change(command, requestID, for: \.campaign))
    }

    private func info(_ campaign: Campaign) async throws(ManagementError) -> CampaignInfo {
        let node = await onLoop { $0.snapshot }
        var label = node.catalog.keys[campaign.masterKey]?.label
        if label == nil {
            label = try await catalogView().keys.first { $0.operation == campaign.masterKey }?.label
        }
        var type: String?
        if let number = campaign.type {
            type = node.catalog.credentials.type(number)?.name
            if type == nil {
                let types = try await askCredentials(.types, for: \.types)
                type = types.first { $0.type.number == number }?.type.name
            }
        }
        return CampaignInfo(
            id: campaign.id, type: type, masterKey: label ?? "-", state: campaign.state.rawValue,
            total: campaign.total, done: campaign.done, failed: campaign.failed, problem: campaign.problem,
            startedAt: campaign.startedAt, changedAt: campaign.changedAt)
    }

    // MARK: On the leader

    /// Works on the running campaign until it ends or another node leads.
    func runCampaign() async {
        while true {
            let node = await onLoop { $0.snapshot }
            guard node.isLeader, let campaign = node.catalog.runningCampaign else { return }
            do throws(ManagementError) {
                let step = try await step(of: campaign, node)
                try await change(.advanceCampaign(step), Identifier128.fresh())
            } catch {
                // Endpoints or the majority may come back; what was derived is derived again.
                logger.warning("campaign paused: \(error.detail)")
                try? await Task.sleep(for: CampaignLimits.pause)
            }
        }
    }

    private func step(of campaign: Campaign, _ node: Node) async throws(ManagementError) -> CampaignStep {
        let page = node.catalog.campaignPage(campaign, limit: CampaignLimits.page)
        let algorithm = node.catalog.keys[campaign.masterKey]?.master?.algorithm ?? .aes256
        var prepared: [CampaignStep.Prepared] = []
        var problems: [String] = []
        var results: [Int: KeyUse.DerivationResult] = [:]
        var (positions, items): ([Int], [CardDerivation]) = ([], [])
        for (position, (record, source)) in page.cards.enumerated() {
            guard case .derived(let operation, let derivation) = source else { continue }
            do throws(ManagementError) {
                try Self.check(derivation, algorithm)
                let card: CredentialName? = node.catalog.credentials.type(record.type).map {
                    CredentialName(type: $0.name, serial: record.serial)
                }
                let label: String = node.catalog.keys[operation]?.label ?? ""
                items.append(
                    CardDerivation(master: label, request: derivation, masterKey: operation, card: card))
                positions.append(position)
            } catch { results[position] = .failure(error) }
        }
        // Every card has its own time limit, so that a page also ends on the slowest HSM.
        let keys: [KeyUse.DerivationResult] = await keyUse.derive(
            items, parallel: CampaignLimits.parallel, within: API.hsmTimeLimit * CampaignLimits.page)
        for (position, key) in zip(positions, keys) { results[position] = key }
        for (position, card) in page.cards.enumerated() {
            switch results[position] {
            case .success(let derived):
                guard let text = derived.keyCheckValue, let value = Hex.decode(text), value.count == 3 else {
                    problems.append("\(card.record.serial): its key has no check value")
                    continue
                }
                prepared.append(
                    .init(type: card.record.type, serial: card.record.serial, checkValue: value))
            case .failure(let error) where error.retryable: throw error
            case .failure(let error): problems.append("\(card.record.serial): \(error.detail)")
            case nil: problems.append("\(card.record.serial): its key cannot be derived")
            }
        }
        return CampaignStep(
            id: campaign.id, from: campaign.cursor, cursor: page.cards.last?.record.key ?? [],
            isLast: !page.hasMore, prepared: prepared, failed: problems.count, problem: problems.first)
    }

    /// A derivation that cannot be made from this master key is the card's problem, not an endpoint's.
    private static func check(
        _ derivation: DiversificationRequest, _ algorithm: KeyAlgorithm
    ) throws(ManagementError) {
        do throws(DiversificationError) {
            _ = try DiversificationPlan(derivation, master: algorithm)
        } catch {
            throw ManagementError(.credentialState, detail: "\(derivation.method.rawValue): \(error)")
        }
    }
}
