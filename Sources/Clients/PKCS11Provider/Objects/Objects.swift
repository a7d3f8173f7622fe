internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Search and attributes (PKCS#11 v2.40 §5.7). Keys of the cluster come from the directory; of session objects the
// endpoint is asked where what the application gave does not answer the question.

extension Library {
    // MARK: Search

    func findObjectsInit(_ session: Session, template: [WireAttribute]) throws(Refusal) {
        try session.with { state throws(Refusal) in
            guard state.search == nil else { throw .operationActive }
            let isSynchronized = self.refreshDirectory(for: template, try self.view(&state))
            let needsList = template.bytes(CKA_TOKEN) != [0] || self.login.isLoggedIn
            let hasList = needsList ? try self.updateObjects() : true
            let view = try self.view(&state)
            var handles: [UInt64] = try self.tokenObjects(
                matching: template, session: session.handle, in: view)
            handles += try self.privateData(matchingValueIn: template, session: session.handle, in: view)
            handles += try self.sessionObjects(matching: template, session: session.handle, in: view)
            // An unreachable cluster must not look like a missing key.
            guard hasList && isSynchronized || !handles.isEmpty else { throw .device }
            state.search = Search(handles: handles)
        }
    }

    /// Makes sure that a search sees every object that was acknowledged before it. False if no node is reachable, or
    /// only nodes that know that they are behind.
    private func refreshDirectory(for template: [WireAttribute], _ view: DirectoryView) -> Bool {
        if template.bytes(CKA_TOKEN) == [0] { return true }
        // A master key's label is unique and never changes, so a known one needs no round trip.
        let isMasterKey = template.bytes(CKA_LABEL).map { label in
            label.starts(with: KeyLabel.prefix.utf8)
                && view.keys(label: label).contains { key in
                    key.number < ApplicationObjectLimits.firstNumber && !key.replicas.isEmpty
                }
        }
        return isMasterKey == true
            || directorySource.synchronize(
                until: clock.now() + .milliseconds(Int64(view.directory.deadlineMilliseconds)))
    }

    /// Throws if a key's check value is needed during an outage.
    private func tokenObjects(
        matching template: [WireAttribute], session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [UInt64] {
        let mayUsePrivate = mayUsePrivate(in: view)
        if !mayUsePrivate, view.listing.hidesPublicObjects { return [] }
        let named: [Directory.Key]? =
            template.bytes(CKA_LABEL).map { view.keys(label: $0) }
            ?? template.bytes(CKA_ID).map { view.directory.keys.keys(identifier: $0) }
        var handles: [UInt64] = []
        for key in named ?? Array(view.directory.keys)
        where (!key.livesOnTokens || !key.replicas.isEmpty || key.flags.contains(.damaged))
            && (mayUsePrivate || !key.flags.contains(.isPrivate))
        {
            let isMatch: Bool = try key.matches(template) { () throws(Refusal) in
                try self.checkValue(of: key, session: session, in: view)
            }
            if isMatch { handles.append(key.number) }
        }
        return handles
    }

    /// Throws if a match depends on an unavailable HSM. An object that was not given the wanted label or CKA_ID is
    /// taken not to have it then, so that one unnamed key does not stop every search by name.
    private func sessionObjects(
        matching template: [WireAttribute], session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [UInt64] {
        var handles: [UInt64] = []
        var isOutage: Bool = false
        func hasOtherName(_ object: SessionObject) -> Bool {
            [CKA_LABEL, CKA_ID].contains { type in
                guard let wanted: [UInt8] = template.bytes(type), !wanted.isEmpty else { return false }
                return object.requested { $0.bytes(type) } != wanted
            }
        }
        for (handle, object) in objects.all() where !object.isPrivate || mayUsePrivate(in: view) {
            if isOutage, hasOtherName(object) { continue }
            do throws(Refusal) {
                if try matches(object, template, session: session, in: view) { handles.append(handle) }
            } catch {
                guard error.isTemporary else { continue }
                guard hasOtherName(object) else { throw error }
                isOutage = true
            }
        }
        return handles
    }

    private func matches(
        _ object: SessionObject, _ template: [WireAttribute], session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> Bool {
        func fits(_ attribute: WireAttribute, _ answer: AttributeAnswer?) -> Bool {
            guard case .value(let value)? = answer else { return false }
            return attribute.value == .bytes(value)
        }
        var unknown: [WireAttribute] = []
        for attribute in template {
            guard case .bytes = attribute.value else { return false }
            if let answer = object.knownAnswer(attribute.type) {
                guard fits(attribute, answer) else { return false }
            } else {
                unknown.append(attribute)
            }
        }
        for attribute in unknown {
            let answers: [AttributeAnswer] = try attributes(
                of: object, [attribute.type], session: session, in: view)
            guard fits(attribute, answers.first) else { return false }
        }
        return true
    }

    func findObjects(
        _ session: Session, into handles: UnsafeMutablePointer<CK_OBJECT_HANDLE>?, limit: CK_ULONG,
        count: UnsafeMutablePointer<CK_ULONG>?
    ) throws(Refusal) {
        guard let count else { throw .arguments }
        try session.with { state throws(Refusal) in
            guard var search = state.search else { throw .operationMissing }
            guard let handles else { throw .arguments }
            let taken = min(Int(clamping: limit), search.handles.count - search.next)
            for index in 0..<taken {
                handles[index] = applicationHandle(of: search.handles[search.next + index])
            }
            search.next += taken
            state.search = search
            count.pointee = CK_ULONG(taken)
        }
    }

    func findObjectsFinal(_ session: Session) throws(Refusal) {
        try session.with { state throws(Refusal) in
            guard state.search != nil else { throw .operationMissing }
            state.search = nil
        }
    }

    // MARK: Attributes

    func getAttributes(
        _ session: Session, _ handle: CK_OBJECT_HANDLE, _ template: UnsafeMutablePointer<CK_ATTRIBUTE>?,
        count: CK_ULONG
    ) throws(Refusal) {
        guard let template, count > 0, count <= CK_ULONG(ProviderLimits.templateAttributes) else {
            throw .arguments
        }
        let types = (0..<Int(count)).map { UInt64(template[$0].type) }
        let answers = try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            return try self.answers(
                of: try self.source(handle, in: view, otherwise: .objectHandle), types,
                session: session.handle, in: view)
        }
        var outcome = CKR_OK
        for (index, answer) in answers.enumerated() {
            switch answer {
            case .sensitive:
                template[index].ulValueLen = CK_ULONG.max
                outcome = CKR_ATTRIBUTE_SENSITIVE
            case .missing:
                template[index].ulValueLen = CK_ULONG.max
                if outcome != CKR_ATTRIBUTE_SENSITIVE { outcome = CKR_ATTRIBUTE_TYPE_INVALID }
            case .value(let value) where types[index] == CKA.UNWRAP_TEMPLATE:
                if !write(packed: value, into: &template[index]), outcome == CKR_OK {
                    outcome = CKR_BUFFER_TOO_SMALL
                }
            case .value(let value):
                let bytes = applicationValue(types[index], value)
                if let target = template[index].pValue {
                    guard template[index].ulValueLen >= CK_ULONG(bytes.count) else {
                        template[index].ulValueLen = CK_ULONG.max
                        if outcome == CKR_OK { outcome = CKR_BUFFER_TOO_SMALL }
                        continue
                    }
                    bytes.withUnsafeBytes { source in
                        guard let start = source.baseAddress else { return }
                        target.copyMemory(from: start, byteCount: source.count)
                    }
                }
                template[index].ulValueLen = CK_ULONG(bytes.count)
            }
        }
        guard outcome == CKR_OK else { throw Refusal(outcome) }
    }

    /// What may be told of an object, in the order asked for.
    func answers(
        of source: KeySource, _ types: [UInt64], session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [AttributeAnswer] {
        switch source {
        case .token(let number):
            guard var key = view.key(number: number) else { throw .objectHandle }
            if types.contains(UInt64(CKA_VALUE)) { key = try unsealed(key, session: session, in: view) }
            guard types.contains(CKA.CHECK_VALUE), key.objectClass == CKO.SECRET_KEY else {
                return types.map { key.answer($0) }
            }
            let computed: [UInt8] = try checkValue(of: key, session: session, in: view)
            return types.map { $0 == CKA.CHECK_VALUE ? .value(computed) : key.answer($0) }
        case .session(let object):
            let known = types.map { object.knownAnswer($0) }
            let asked = zip(types, known).filter { $0.1 == nil }.map { $0.0 }
            guard !asked.isEmpty else { return known.map { $0 ?? .missing } }
            var fetched = try attributes(of: object, asked, session: session, in: view).makeIterator()
            return known.map { $0 ?? fetched.next() ?? .missing }
        }
    }

    func attributes(
        of object: SessionObject, _ types: [UInt64], session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [AttributeAnswer] {
        // A comparison of values would not cover the check value of a sensitive key.
        if types.contains(CKA.VALUE), types.contains(CKA.CHECK_VALUE), view.masterKeyRule != .first,
            view.comesFromMasterKey(.session(object)),
            case .sensitive = try attributes(of: object, [CKA.VALUE], session: session, in: view)[0]
        {
            var others = try attributes(
                of: object, types.filter { $0 != CKA.VALUE }, session: session, in: view)[...]
            return types.map { $0 == CKA.VALUE ? .sensitive : others.removeFirst() }
        }
        if types.contains(UInt64(CKA_VALUE)) { readKeys.noteRead(of: object) }
        let first = try perform(ProviderCall(session: session, view: view, keys: [.session(object)])) {
            .getAttributes($0[0], types: types)
        }
        let done = try revealing(first, of: object, types, session: session, in: view)
        guard case .attributes(let results) = done.reply.body, results.count == types.count else {
            throw .device
        }
        let unset = results.filter { result in
            result.value == nil && object.requested { $0.bytes(CK_ATTRIBUTE_TYPE(result.type)) } == nil
        }
        let empty = try emptyDefaults(among: unset.map { $0.type }, of: object, session: session, in: view)
        return results.map { result in
            if let value = result.value { return .value(value) }
            if empty.contains(result.type) { return .value([]) }
            return result.isSensitive ? .sensitive : .missing
        }
    }

    func setAttributes(
        _ session: Session, _ handle: CK_OBJECT_HANDLE, _ template: [WireAttribute]
    ) throws(Refusal) {
        guard !template.isEmpty else { throw .arguments }
        try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            let object: SessionObject
            switch try self.source(handle, in: view, otherwise: .objectHandle) {
            case .token(let number): return try self.changeTokenObject(number, session, template, in: view)
            case .session(let one): object = one
            }
            self.placeDependents(of: .session(object), in: view)
            let kept: [WireAttribute] = try self.defaults(of: object, affectedBy: template, in: view)
            let done = try self.perform(
                ProviderCall(session: object.owner, view: view, keys: [.session(object)])
            ) {
                references in
                .setAttributes(references[0], template: template)
            }
            self.detachDependents(of: object)
            object.recipe.withLock { recipe in
                recipe.template = recipe.template.changed(by: kept + template)
                if case .bytes(let sealed) = done.reply.body {
                    recipe = .restore(sealed, template: recipe.template)
                }
            }
            object.forgetValue()
            self.updateCopies(of: object, with: template, except: done.route, in: view)
        }
    }

    func objectSize(
        _ session: Session, _ handle: CK_OBJECT_HANDLE, into size: UnsafeMutablePointer<CK_ULONG>?
    ) throws(Refusal) {
        guard let size else { throw .arguments }
        size.pointee = try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            switch try self.source(handle, in: view, otherwise: .objectHandle) {
            case .token: throw Refusal(CKR_INFORMATION_SENSITIVE)
            case .session(let object):
                let done = try self.perform(
                    ProviderCall(session: session.handle, view: view, keys: [.session(object)])
                ) { .objectSize($0[0]) }
                guard case .number(let number) = done.reply.body else { throw .device }
                return CK_ULONG(clamping: number)
            }
        }
    }
}

extension Session {
    /// Works on the session's state under its lock.
    func with<Result>(
        _ body: (inout SessionState) throws(Refusal) -> Result
    ) throws(Refusal) -> Result {
        let outcome: Swift.Result<Result, Refusal> = state.withLock { state in
            do throws(Refusal) { return .success(try body(&state)) } catch { return .failure(error) }
        }
        return try outcome.get()
    }
}
