import ClusterModel
import KeyCatalog
import LogModel
import ManagementModel
import NodeCore

// Changing the passphrase of the software key store. The node that is asked draws new parameters; every node's vault
// tries them and says in the log that it can open them; once all voters have, the leader's vault seals the keys anew,
// and one entry of the log puts them in place. Whoever leads goes on with it.

/// Bounds of a change of the passphrase.
private enum ResealingLimits {
    /// How long the vault may take for one call; scrypt takes some tens of milliseconds.
    static let call = Duration.seconds(10)
    /// The time between two tries of a node whose vault does not open the new parameters yet.
    static let pause = Duration.seconds(1)
}

extension Node {
    /// The voters that must have the passphrase of the software key store.
    var passphraseHolders: [NodeID] { voters.filter { !isWitness($0) } }

    /// Whether a change of the passphrase waits for this node.
    var hasToReseal: Bool {
        guard !isWitness, let resealing = catalog.softwareKeyStore?.resealing else { return false }
        return !resealing.confirmedBy.contains(settings.id) || maySealAnew(resealing)
    }

    /// Whether this node is to seal the keys anew: it leads, can open what it seals, and so can everybody else who has
    /// to.
    fileprivate func maySealAnew(_ resealing: Resealing) -> Bool {
        isLeader && resealing.confirmedBy.contains(settings.id)
            && (resealing.isForced || Set(passphraseHolders).isSubset(of: resealing.confirmedBy))
    }
}

extension ClusterKeys {
    /// Has the keys of the software key store sealed under another passphrase.
    package func changePassphrase(
        _ request: ChangePassphrase, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus {
        let stores = try await catalogView().keyStores
        guard let store = stores.first(where: { $0.name == request.name }) else {
            throw ManagementError(
                .noKeyStore, detail: "There is no key store '\(request.name.quotable)'.", requestID: requestID
            )
        }
        guard let parameters = store.software else {
            throw ManagementError(
                .keyStoreUnfit, detail: "\(store.name) is an HSM key store and has no passphrase.",
                whatToDo: "Endpoints have PINs: see 'hsmcluster endpoints'.", requestID: requestID)
        }
        let isKnown = store.resealing?.requestID == requestID || store.resealedBy == requestID
        if !isKnown {
            let order: ResealingOrder
            if request.isAbandoned {
                order = .abandon(store.name)
            } else {
                order = .begin(
                    store.name, try await newParameters(.renew(parameters), requestID),
                    isForced: request.isForced, requestID: requestID)
            }
            _ = try await ask(.reseal(order, requestID: requestID), requestID: requestID)
        }
        guard let status = try await keyStores().first(where: { $0.name == store.name }) else {
            throw unexpected(requestID)
        }
        return status
    }

    /// Takes the next step, then a pause.
    func advanceResealing() async {
        await reseal()
        try? await Task.sleep(for: ResealingLimits.pause)
    }

    /// Says that this node opens the new parameters; on the leader, seals the keys once everybody does.
    private func reseal() async {
        let node = await onLoop { $0.snapshot }
        guard let store = node.catalog.softwareKeyStore, let former = store.software,
            let resealing = store.resealing
        else { return }
        let (following, mark) = (resealing.parameters, resealing.parameters.saltMark)
        guard node.maySealAnew(resealing) else {
            switch await call(.vault, .vault(.opens(following)), within: ResealingLimits.call) {
            case .success(.done): await order(.confirm(node.settings.id, saltMark: mark))
            case .success: break
            case .failure(let failure):
                logger.warning("the software key store's new passphrase: \(failure.detail)")
            }
            return
        }
        var sealed: [SealedKey] = []
        let keys = node.catalog.sealedKeys
        for start in stride(from: 0, to: keys.count, by: VaultLimits.resealed) {
            let part = Array(keys[start..<min(start + VaultLimits.resealed, keys.count)])
            let request = VaultRequest.reseal(part, from: former, to: following)
            guard
                case .success(.resealed(let new)) = await call(
                    .vault, .vault(request), within: ResealingLimits.call)
            else { return logger.warning("the vault failed to re-encrypt the keys; retrying") }
            sealed += new
        }
        // Refused when a key was made meanwhile; then the next run takes it along.
        if await order(.finish(sealed, saltMark: mark)) {
            logger.notice(
                "\(sealed.count) keys of the software key store are sealed under its new passphrase")
        }
    }

    @discardableResult
    private func order(_ order: ResealingOrder) async -> Bool {
        let id = Identifier128.fresh()
        do throws(ManagementError) {
            _ = try await ask(.reseal(order, requestID: id), requestID: id)
            return true
        } catch {
            logger.info("the passphrase change of the software key store is delayed: \(error.detail)")
            return false
        }
    }
}
