// The handlers of the scripted cluster. A test can replace single ones with `ClusterService.handle`.

import ClusterModel
import ManagementModel

extension ScriptedCluster {
    package nonisolated var isWitness: Bool { false }

    package nonisolated var service: ClusterService {
        var service = ClusterService(node: self, access: self)
        service.handle(API.listNodes) { [self] _ in await nodes() }
        service.handle(API.getStatus) { [self] _ in await status() }
        service.handle(API.getUsage) { _ in UsageReport(series: [], missingNodes: []) }
        service.handle(API.listApplications) { _ in ApplicationList(applications: [], missingNodes: []) }
        service.handle(API.hashPassword) { _ in HashedPassword(passwordHash: "$y$scripted") }
        service.handle(API.listSites) { [self] _ in await status().sites ?? [] }
        service.handle(API.addNode) { [self] in try await addNode($0.body, requestID: $0.id) }
        service.handle(API.declareSiteDown) { [self] in
            try await declareSite($0.parameters, isDown: true, requestID: $0.id)
        }
        service.handle(API.declareSiteUp) { [self] in
            try await declareSite($0.parameters, isDown: false, requestID: $0.id)
        }
        service.handle(API.completeBackup) { [self] _ in
            try await act()
            return MachineStatus(clockMilliseconds: 0, freeBytes: 1 << 40, backupAt: 0)
        }
        service.handle(API.promoteNode) { [self] in try await promoteNode($0.parameters, requestID: $0.id) }
        service.handle(API.removeNode) { [self] in try await removeNode($0.parameters, requestID: $0.id) }
        service.handle(API.convertWitness) { [self] in try await promoteNode($0.parameters, requestID: $0.id)
        }
        service.handle(API.transferLeadership) { [self] in
            try await transferLeadership($0.body, requestID: $0.id)
        }
        service.handle(API.migrateControlPlane) { [self] in try await migrate($0.body, requestID: $0.id) }
        service.handle(API.listEndpoints) { [self] _ in try await endpoints() }
        service.handle(API.addEndpoint) { [self] in try await addEndpoint($0.body, requestID: $0.id) }
        service.handle(API.tryEndpoint) { [self] in try await tryEndpoint($0.body, requestID: $0.id) }
        service.handle(API.checkEndpoint) { [self] in try await checkEndpoint($0.parameters.name) }
        service.handle(API.qualifyEndpoint) { [self] in
            try await qualifyEndpoint($0.parameters.name, requestID: $0.id)
        }
        service.handle(API.listTokenObjects) { [self] in await tokenObjects($0.parameters) }
        service.handle(API.adoptObject) { [self] in
            await adoptObject($0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.surveyToken) { _ in TokenSurvey(.present) }
        service.handle(API.compareObject) { $0.parameters.object }
        service.handle(API.beginAdoption) { [self] in try await move($0.parameters, to: .inService, $0.id) }
        service.handle(API.beginHandOver) { [self] in try await move($0.parameters, to: .drained, $0.id) }
        service.handle(API.handOverObject) { $0.body.object }
        service.handle(API.finishHandOver) { _ in HandOverProgress() }
        service.handle(API.listConnectionTemplates) { [self] _ in await connectionTemplates() }
        service.handle(API.scanModule) { [self] in try await scanModule($0.body) }
        service.handle(API.listKeyStores) { [self] _ in try await keyStores() }
        service.handle(API.createKeyStore) { [self] in try await createKeyStore($0.body, requestID: $0.id) }
        service.handle(API.activateKeyStore) { [self] in try await activateKeyStore($0.body, requestID: $0.id)
        }
        service.handle(API.changePassphrase) { [self] in try await changePassphrase($0.body, requestID: $0.id)
        }
        service.handle(API.removeKeyStore) { [self] in try await removeKeyStore($0.body, requestID: $0.id) }
        service.handle(API.listMasterKeys) { [self] _ in try await masterKeys() }
        service.handle(API.generateMasterKey) { [self] in
            try await generateMasterKey($0.body, requestID: $0.id)
        }
        service.handle(API.activateMasterKey) { [self] in try await activateMasterKey($0.body) }
        service.handle(API.commentMasterKey) { [self] in try await commentMasterKey($0.body, requestID: $0.id)
        }
        service.handle(API.importMasterKey) { [self] in try await importMasterKey($0.body, requestID: $0.id) }
        service.handle(API.importWrappedKey) { [self] in try await importWrappedKey($0.body, requestID: $0.id)
        }
        service.handle(API.discoverMasterKeys) { [self] _ in try await discoverMasterKeys() }
        service.handle(API.adoptMasterKey) { [self] in try await adoptMasterKey($0.body, requestID: $0.id) }
        service.handle(API.decideNumbering) { [self] in try await decideNumbering($0.body, requestID: $0.id) }
        service.handle(API.sign) { [self] in try await sign($0.body, within: $0.timeLimit) }
        service.handle(API.verify) { [self] in try await verify($0.body, within: $0.timeLimit) }
        service.handle(API.makeRandomBytes) { [self] in try await random($0.body, within: $0.timeLimit) }
        service.handle(API.diversify) { [self] in try await diversify($0.body, within: $0.timeLimit) }
        service.handle(API.diversifyBatch) { [self] in
            await diversify($0.body, within: $0.timeLimit).map(DiversifiedItem.init)
        }
        service.handle(API.listCredentialTypes) { [self] _ in try await credentialTypes() }
        service.handle(API.defineCredentialType) { [self] in
            try await $0.body.replaces
                ? replaceCredentialType($0.body, requestID: $0.id)
                : defineCredentialType($0.body, requestID: $0.id)
        }
        service.handle(API.setDiversification) { [self] in
            try await setDiversification(type: $0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.changeCardKey) { [self] in
            try await changeCardKey(type: $0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.setReaderSerials) { [self] in
            try await setReaderSerials(type: $0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.removeCredentialType) { [self] in
            try await removeCredentialType($0.parameters, requestID: $0.id)
        }
        service.handle(API.listCredentials) { [self] in try await credentials($0.parameters) }
        service.handle(API.registerCredentials) { [self] in
            try await registerCredentials($0.body, requestID: $0.id)
        }
        service.handle(API.getCredential) { [self] in try await credential($0.parameters) }
        service.handle(API.getCredentialHistory) { [self] in try await cardHistory($0.parameters) }
        service.handle(API.changeCredential) { [self] in
            try await changeCredential($0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.beginUpdate) { [self] in
            try await beginUpdate($0.parameters, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.abandonUpdate) { [self] in try await abandonUpdate($0.parameters, requestID: $0.id)
        }
        service.handle(API.resetCard) { [self] in try await beginReset($0.parameters, requestID: $0.id) }
        service.handle(API.answerCard) { [self] in
            try await answerCard($0.parameters, $0.body, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.reportCard) { [self] in
            try await reportCard($0.parameters, $0.body, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.getNewCardKey) { [self] in
            try await newKey($0.parameters, $0.body, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.recordAlgorithm) { [self] in
            try await recordAlgorithm($0.parameters, $0.body, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.getTicketCard) { [self] in try await card(of: $0.requiredTicket()) }
        service.handle(API.tryAgain) { [self] in try await tryAgain($0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.issueTicket) { [self] in
            try await issueTicket($0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.listCampaigns) { [self] _ in try await campaigns() }
        service.handle(API.startCampaign) { [self] in try await startCampaign($0.body, requestID: $0.id) }
        service.handle(API.cancelCampaign) { [self] in
            try await cancelCampaign($0.parameters, requestID: $0.id)
        }
        service.handle(API.listAccounts) { [self] _ in try await accounts() }
        service.handle(API.createAccount) { [self] in try await createAccount($0.body, requestID: $0.id) }
        service.handle(API.changeAccount) { [self] in
            try await changeAccount($0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.bindAccount) { [self] in
            try await bindAccount($0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.removeAccount) { [self] in try await removeAccount($0.parameters, requestID: $0.id)
        }
        service.handle(API.issueToken) { [self] in
            try await issueToken($0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.revokeToken) { [self] in
            try await revokeToken($0.parameters.account, id: $0.parameters.id, requestID: $0.id)
        }
        service.handle(API.enrol) { [self] in try await enrol($0.body, requestID: $0.id) }
        service.handle(API.suspendAccount) { [self] in
            try await setSuspended($0.parameters, true, requestID: $0.id)
        }
        service.handle(API.resumeAccount) { [self] in
            try await setSuspended($0.parameters, false, requestID: $0.id)
        }
        service.handle(API.listRevocations) { [self] _ in try await revocations() }
        service.handle(API.revokeCertificate) { [self] in
            try await revoke($0.body.certificate, requestID: $0.id)
            return $0.body.certificate
        }
        service.handle(API.listApprovals) { [self] _ in try await approvals() }
        service.handle(API.approve) { [self] in
            try await decide($0.parameters, approves: true, requestID: $0.id)
        }
        service.handle(API.refuse) { [self] in
            try await decide($0.parameters, approves: false, requestID: $0.id)
        }
        service.handle(API.getSecurityReview) { [self] _ in await review() }
        service.handle(API.confirmAuditExport) { [self] in
            try await confirmExport($0.body, requestID: $0.id)
            return $0.body
        }
        service.handle(API.getPolicy) { [self] in try await policy().shown($0.parameters) }
        service.handle(API.setPolicy) { [self] in
            try await setPolicy($0.body, requestID: $0.id).shown($0.parameters)
        }
        service.handle(API.getAudit) { [self] in try await audit($0.parameters) }
        service.handle(API.listCeremonies) { [self] _ in try await ceremonies() }
        service.handle(API.startCeremony) { [self] in try await startCeremony($0.body, requestID: $0.id) }
        service.handle(API.enterComponent) { [self] in
            try await enter($0.body.component, in: $0.parameters, requestID: $0.id)
        }
        service.handle(API.cancelCeremony) { [self] in
            try await cancelCeremony($0.parameters, requestID: $0.id)
        }
        service.handle(API.listMechanisms) { _ in VendorMechanismList() }
        service.handle(API.declareMechanism) {
            var list = VendorMechanismList()
            list.mechanisms = [VendorMechanismInfo(try $0.body.mechanism(), declared: true, endpoints: [])]
            return list
        }
        service.handle(API.removeMechanism) { _ in VendorMechanismList() }
        service.handle(API.getSealing) { _ in SealingStatus(state: "off") }
        service.handle(API.setSealing) { SealingStatus(state: $0.body.enabled ? "waiting" : "off") }
        service.handle(API.checkSealing) { _ in SealingStatus(state: "waiting") }
        service.handle(API.getRecovery) { [self] _ in await recoveryStatus() }
        service.handle(API.recoverKeys) { [self] in try await recoverKeys($0.body, requestID: $0.id) }
        service.handle(API.restoreKey) { [self] in try await restoreKey($0.body, requestID: $0.id) }
        service.handle(API.listKeyStates) { [self] _ in await keyStates() }
        service.handle(API.changeKeyState) { [self] in try await changeState($0.body, requestID: $0.id) }
        service.handle(API.getKeyHistory) { [self] in await history(ofKey: $0.parameters) }
        service.handle(API.drainEndpoint) { [self] in try await move($0.parameters.name, to: .drained, $0.id)
        }
        service.handle(API.enableEndpoint) { [self] in try await move($0.parameters, to: .inService, $0.id) }
        service.handle(API.removeEndpoint) { [self] in try await removeEndpoint($0.parameters, $0.body, $0.id)
        }
        service.handle(API.retryLogin) { [self] in try await unchanged($0.parameters) }
        service.handle(API.shareEndpoint) { [self] in try await unchanged($0.parameters) }
        service.handle(API.addRecoveryKey) { [self] in try await changeRecovery($0.id) }
        service.handle(API.removeRecoveryKey) { [self] in try await changeRecovery($0.id) }
        service.handle(API.takeOverEndpoints) { [self] in try await changeRecovery($0.id) }
        service.handle(API.refillEndpoints) { [self] in try await changeRecovery($0.id) }
        service.handle(API.recordBackupVerification) { [self] in try await changeRecovery($0.id) }
        service.handle(API.reserveLabels) { [self] in try await changeRecovery($0.id) }
        service.handle(API.setLifecyclePolicy) { [self] in try await changeRecovery($0.id) }
        ScriptedPartitions.register(in: &service)
        return service
    }
}
