import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Credentials as the API has them. Changes go through the log, questions to the leader; what a derivation needs is
// checked here before a change is proposed, since the catalog knows no cipher.

/// Types of cards, and cards.
struct ClusterCards: ServicePart {
    let handle: NodeHandle
    /// What cards' keys are computed with.
    var keyUse: KeyUse { KeyUse(handle: handle) }

    func register(in service: inout ClusterService) {
        service.handle(API.listCredentialTypes) { _ in try await credentialTypes() }
        service.handle(API.defineCredentialType) {
            try await $0.body.replaces
                ? replaceCredentialType($0.body, requestID: $0.id)
                : defineCredentialType($0.body, requestID: $0.id)
        }
        service.handle(API.setDiversification) {
            try await setDiversification(type: $0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.changeCardKey) {
            try await changeCardKey(type: $0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.setReaderSerials) {
            try await setReaderSerials(type: $0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.removeCredentialType) {
            try await removeCredentialType($0.parameters, requestID: $0.id)
        }
        service.handle(API.listCredentials) { try await credentials($0.parameters) }
        service.handle(API.registerCredentials) { try await registerCredentials($0.body, requestID: $0.id) }
        service.handle(API.getCredential) { try await credential($0.parameters) }
        service.handle(API.getCredentialHistory) { try await cardHistory($0.parameters) }
        service.handle(API.changeCredential) {
            try await changeCredential($0.parameters, $0.body, requestID: $0.id)
        }
        service.handle(API.beginUpdate) {
            try await beginUpdate($0.parameters, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.abandonUpdate) { try await abandonUpdate($0.parameters, requestID: $0.id) }
        service.handle(API.resetCard) { try await beginReset($0.parameters, requestID: $0.id) }
        service.handle(API.answerCard) {
            try await answerCard($0.parameters, $0.body, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.reportCard) {
            try await reportCard($0.parameters, $0.body, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.getNewCardKey) {
            try await newKey($0.parameters, $0.body, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.recordAlgorithm) {
            try await recordAlgorithm($0.parameters, $0.body, ticket: $0.ticket, requestID: $0.id)
        }
        service.handle(API.getTicketCard) { try await card(of: $0.requiredTicket()) }
        service.handle(API.tryAgain) { try await tryAgain($0.parameters, $0.body, requestID: $0.id) }
        service.handle(API.issueTicket) { try await issueTicket($0.parameters, $0.body, requestID: $0.id) }
        service.handle(API.listCampaigns) { _ in try await campaigns() }
        service.handle(API.startCampaign) { try await startCampaign($0.body, requestID: $0.id) }
        service.handle(API.cancelCampaign) { try await cancelCampaign($0.parameters, requestID: $0.id) }
    }

    /// The types in the order of their definition.
    package func credentialTypes() async throws(ManagementError) -> [CredentialTypeInfo] {
        try await askCredentials(.types, for: \.types).map(CredentialTypeInfo.init)
    }

    package func defineCredentialType(
        _ request: DefineCredentialType, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        let definition = try await checkedDefinition(request, requestID)
        try await change(.defineType(definition), requestID)
        return try await typeInfo(definition.name)
    }

    func typeInfo(_ name: String) async throws(ManagementError) -> CredentialTypeInfo {
        guard let type = try await credentialTypes().first(where: { $0.name == name }) else {
            throw ManagementError(CatalogRefusal.credential(.typeUnknown(name)), requestID: nil)
        }
        return type
    }

    /// Registers cards, or corrects or removes them if the request has a revision.
    package func registerCredentials(
        _ request: RegisterCredentials, requestID: RequestID
    ) async throws(ManagementError) -> RegistrationResult {
        let key = request.revision == .removal ? .factory : try await registeredKey(of: request, requestID)
        if request.isCheck { return try await checked(request, key, requestID) }
        let batch = request.batch(key)
        let command: CredentialCommand =
            switch request.revision {
            case nil: .register(batch)
            case .key: .revise(batch, .key)
            case .removal: .revise(batch, .removal)
            }
        return RegistrationResult(try await change(command, requestID, for: \.tally))
    }

    /// Completes the validation of a request with `check`, in place of the catalog.
    private func checked(
        _ request: RegisterCredentials, _ key: RegisteredKey, _ requestID: RequestID
    ) async throws(ManagementError) -> RegistrationResult {
        let types = try await askCredentials(.types, for: \.types)
        guard let type = types.first(where: { $0.type.name == request.type })?.type else {
            throw ManagementError(CredentialRefusal.typeUnknown(request.type), requestID: requestID)
        }
        if let item = request.credentials.first(where: { type.serial($0.serial) == nil }) {
            throw ManagementError(CredentialRefusal.serialRefused(item.serial), requestID: requestID)
        }
        if key == .active, try await catalogView().keyStores.allSatisfy({ $0.activeKey == nil }) {
            throw ManagementError(CredentialRefusal.noActiveKey, requestID: requestID)
        }
        return RegistrationResult(RegistrationTally())
    }

    /// Which key cards are said to have.
    /// - Throws: when one of them could not have it.
    private func registeredKey(
        of request: RegisterCredentials, _ requestID: RequestID
    ) async throws(ManagementError) -> RegisteredKey {
        if let algorithm = request.algorithm {
            let type = try await typeInfo(request.type)
            guard
                type.family == CardFamily.piv.rawValue
                    || CardKeyKind(rawValue: type.key)?.cipher == algorithm.cipher
            else {
                throw .invalid(
                    "cards of the type \(type.name) cannot have \(algorithm.rawValue) keys",
                    "Use another card type.")
            }
        }
        let key: RegisteredKey
        let master: MasterKey?
        switch request.key {
        case RegisterCredentials.factoryKey: return .factory
        case RegisterCredentials.activeKey:
            key = .active
            master = await onLoop { $0.snapshot.catalog.activeMasterKey }
        default:
            let found = try await usableKey(labelled: request.key)
            (key, master) = (.master(found.operation), found)
        }
        guard let master else { return key }
        // Not the whole catalog: what is kept here while the log takes the cards, the node would have to copy.
        let (type, recorded) = await onLoop { loop in
            let credentials = loop.snapshot.catalog.credentials
            let type = credentials.type(named: request.type)
            let binding = type.flatMap {
                credentials.binding(type: $0.number, masterKey: master.operation)
            }
            return (binding.flatMap { type?.asBound(by: $0.number) } ?? type, binding?.method)
        }
        if var type {
            type.keyKind = request.algorithm ?? type.keyKind
            for item in request.credentials {
                try checkDerivation(
                    type, item.serial, master, recorded ?? type.method, isRecorded: recorded != nil, requestID
                )
            }
        }
        return key
    }

    package func credentials(_ query: ListCredentials) async throws(ManagementError) -> CredentialListPage {
        let page = try await askCredentials(.page(try CredentialListQuery(query)), for: \.page)
        return CredentialListPage(
            credentials: page.credentials.map(CredentialInfo.init),
            next: page.next.map { Hex.encode($0) }, inUse: page.inUse, updateNeeded: page.updateNeeded)
    }

    package func credential(_ name: CredentialName) async throws(ManagementError) -> CredentialInfo {
        CredentialInfo(try await askCredentials(.one(name), for: \.credential))
    }

    /// Changes what is known of a card.
    package func changeCredential(
        _ name: CredentialName, _ request: ChangeCredential, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        let command = CredentialCommand.change(
            name, adding: request.adding, removing: request.removing, holder: request.holder,
            note: request.note)
        return try await changed(command, requestID)
    }

    // MARK: Asking

    func change<Value>(
        _ command: CredentialCommand, ticket: [UInt8]? = nil, _ requestID: RequestID,
        for payload: (CredentialOutcome) -> Value? = { _ in () }
    ) async throws(ManagementError) -> Value {
        let order = CredentialOrder(command, ticketHash: ticket, at: Clock.moment.wallClock)
        try await demandTicket(order)
        return try await ask(.credentials(order, requestID: requestID), requestID: requestID) {
            $0.credentials.flatMap(payload)
        }
    }

    /// Whoever has nothing but a ticket could be anybody: one that is good for nothing must not cost an entry of the
    /// log. What this node has not applied yet, the leader decides, a few times a second.
    func demandTicket(_ order: CredentialOrder) async throws(ManagementError) {
        guard order.ticketHash != nil || CallContext.origin?.actor == RequestOrigin.ticket else { return }
        if let hash = order.ticketHash {
            let isKnown = await onLoop { $0.snapshot.catalog.ticketAllows(order, hash) }
            if isKnown { return }
            // This node may lag. A read catches up without an entry in the log or the audit log.
            if loop.access.mayAsk(at: order.at) {
                _ = try await ClusterAccess(handle: handle).rules()
                if await onLoop({ $0.catalog.ticketAllows(order, hash) }) { return }
            }
        }
        throw ManagementError(
            .ticketRefused, detail: "The ticket is invalid, expired, already used, or for another card.")
    }

    func changed(
        _ command: CredentialCommand, ticket: [UInt8]? = nil, _ requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        CredentialInfo(try await change(command, ticket: ticket, requestID, for: \.credential))
    }

    func usableKey(labelled label: String) async throws(ManagementError) -> MasterKey {
        let catalog = await onLoop { $0.snapshot.catalog }
        return try await keyUse.usableKey(labelled: label, catalog).key
    }
}

// MARK: - Values of the API

extension CredentialListQuery {
    init(_ list: ListCredentials) throws(ManagementError) {
        guard (1...CredentialLimits.page).contains(list.limit) else {
            throw .invalid(
                "the limit is \(list.limit)", "Request 1 to \(CredentialLimits.page) items at a time.")
        }
        var words: [String] = []
        self.init(type: list.type, masterKey: list.masterKey, limit: list.limit)
        (holder, serial, includesRetired) = (list.holder, list.serial, list.includesRetired)
        for state in list.states {
            switch state.lowercased().replacing("-", with: " ") {
            case ListCredentials.updateNeeded.lowercased(): isUpdateNeeded = true
            case ListCredentials.updateUnderWay.lowercased(): isUnderWay = true
            default: words.append(state)
            }
        }
        status = try CredentialStatus(words: words)
        if let after = list.after {
            guard after.utf8.count <= 2 * (CredentialLimits.serialBytes + 2), let key = Hex.decode(after)
            else {
                throw .invalid("'after' is not the 'next' value of a page", "Start with the first page.")
            }
            self.after = key
        }
    }
}

extension CredentialTypeInfo {
    init(_ view: CredentialTypeView) {
        let type = view.type
        self.init(
            DefineCredentialType(
                name: type.name, family: type.family, key: type.keyKind, factoryKey: type.factoryKey,
                serials: type.serialForm, method: type.method, supplierKey: view.supplierKey),
            methods: view.methods.map {
                RecordedMethod(
                    masterKey: $0.masterKey, method: $0.method.rawValue, credentials: $0.credentials,
                    key: $0.formerKind?.rawValue)
            })
        readerSerials = type.readerSerials?.rawValue
    }
}

extension CredentialInfo {
    init(_ view: CredentialView) {
        var words = view.status.words
        if view.isUpdateNeeded { words.append(ListCredentials.updateNeeded) }
        if view.nextMasterKey != nil { words.append(ListCredentials.updateUnderWay) }
        self.init(
            name: view.name, holder: view.holder, note: view.note, status: words, masterKey: view.masterKey,
            method: view.method?.rawValue, updateNeeded: view.isUpdateNeeded,
            update: view.nextMasterKey.map { Update(masterKey: $0, keyHandedOut: view.isHandedOut) },
            openAnswers: view.openAnswers, stuck: view.isStuck, registeredAt: view.registeredAt,
            changedAt: view.changedAt)
        key = view.keyKind?.rawValue
        importID = view.importID.map { String($0, radix: 16) }
        keyConfirmed = view.isConfirmed
    }
}
