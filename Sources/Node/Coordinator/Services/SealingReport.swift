import ClusterModel
import KeyCatalog
import ManagementModel

// The state of sealed replication as the API and the status warnings show it.

struct SealingReport {
    let catalog: Catalog

    var status: SealingStatus {
        let settings = catalog.sealing
        var status = SealingStatus(
            state: catalog.sealsKeys ? "active" : settings?.isEnabled == true ? "waiting" : "off")
        status.activeSince = settings?.activeSince.map { Timestamp.text(secondsSince1970: $0) }
        status.keys = catalog.sealableKeys.filter { $0.state == .usable }.map { key in
            var info = KeySealingInfo(
                id: key.operation, label: key.displayName,
                partition: catalog.partitions.name(of: key.partition))
            info.sealedSince = key.sealedSince.map { Timestamp.text(secondsSince1970: $0) }
            info.sealedAtCreation = key.sealedSince == key.createdAt
            info.problem = problem(of: key)
            return info
        }
        guard settings != nil else { return status }
        status.destinations = catalog.trustedDestinations.map {
            SealingDestination(
                name: $0.name, recoveryKey: $0.isRecoveryKey, modulus: Hex.encode($0.key.modulus))
        }
        status.endpoints = catalog.sealingEndpoints.map { name in
            let record = catalog.endpoints[name]
            var info = EndpointSealingInfo(endpoint: name)
            (info.tokenLabel, info.serialNumber) = (record?.tokenLabel, record?.serialNumber)
            info.enforces = record?.sealing.map { $0.problem == nil }
            info.fingerprint = record?.sealing?.transportKey?.fingerprint
            info.missingTrust = catalog.missingTrust(on: name).map(\.name)
            info.unexpectedTrust = catalog.unexpectedTrust(on: name)
            info.problem = catalog.sealingProblem(of: name)
            return info
        }
        return status
    }

    private func problem(of key: ManagedKey) -> String? {
        guard key.sealing != nil, key.sealedSince == nil else { return nil }
        return catalog.sealingObstacle(of: key)
            ?? key.adopted.map {
                "it was adopted, and an HSM may still have a key with the label or CKA_ID of its original on "
                    + "\($0.endpoint); with the vendor's tools, destroy those that are the same key and give the "
                    + "others another label and CKA_ID, then run 'hsmcluster sealing status --check'"
            } ?? "its conversion is being recorded"
    }

    func addConditions(to list: inout ConditionList, _ naming: KeyNaming) {
        guard catalog.sealing != nil else { return }
        let remedy = "see 'hsmcluster sealing status'"
        for name in catalog.sealingEndpoints {
            if let problem = catalog.sealingProblem(of: name) {
                list.add(.sealingIncomplete, cause: problem, remedy: remedy, affected: [.endpoint(name)])
            }
            let unexpected = catalog.unexpectedTrust(on: name)
            guard !unexpected.isEmpty else { continue }
            list.add(
                .sealingIncomplete,
                cause:
                    "\(name) would wrap sealed keys for \(Catalog.summary(unexpected)), which the cluster does not use",
                remedy: "its security officer must run 'hsmcluster sealing trust \(name)', and remove the "
                    + "trusted keys of other applications with the vendor's tools",
                affected: [.endpoint(name)])
        }
        let unsealed = catalog.sealableKeys.filter { $0.state == .usable && problem(of: $0) != nil }
        guard !unsealed.isEmpty else { return }
        list.add(
            .sealingIncomplete, cause: "not sealed yet: \(naming.summary(unsealed))", remedy: remedy,
            affected: naming.items(unsealed))
    }
}
