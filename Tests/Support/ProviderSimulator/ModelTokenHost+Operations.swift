import ClusterModel
import OperationWire

// What a modelled token host does for each request that has passed its checks.

extension ModelTokenHost {
    private typealias Body = OperationReply.Body

    /// - Parameter key: The first key of the request.
    func perform(_ request: OperationRequest, key: Key) throws(Rejection) -> OperationReply {
        do {
            return OperationReply(
                number: request.number, returnValue: CKR.OK, body: try result(of: request, key))
        } catch {
            // A rejection of the input is a result too, and needs a receipt or a proof.
            guard CKR.blamesInput(error.reply.returnValue) else { throw error }
            return OperationReply(number: request.number, returnValue: error.reply.returnValue)
        }
    }

    private func result(of request: OperationRequest, _ key: Key) throws(Rejection) -> Body {
        let owner = Owner(session: request.session, request: request.number)
        switch request.operation {
        case .logIn(_, let password):
            guard password == Self.password, !has(.passwordRejected) else {
                throw Rejection(CKR.PIN_INCORRECT, from: .tokenHost)
            }
            memory.isLoggedIn = true
        case .logOut: logOut()
        case .report: break
        case .randomBytes(let count):
            return .bytes(ToyCryptography.message(count: Int(count), seed: request.number))
        case .data(let function, _, _, let input, let signature):
            return try compute(function, key, input, signature)
        case .fingerprint(.hostObject(let handle, _), _):
            memory.objects[handle]?.key.hasFingerprint = true
            return .bytes(ToyCryptography.mac([], key: value(of: key)))
        case .reportResult(let returned, let isDisputed):
            guard returned == receipt else { throw Rejection(CKR.ARGUMENTS_BAD, from: .tokenHost) }
            guard !isDisputed else { break }
            for number in memory.streams.keys { memory.streams[number]?.isConfirmed = false }
            try proveMasterKey()

        case .derive(_, let mechanism, _):
            return add(derived(from: key, mechanism.values?.strings.first ?? []), owner)
        case .unwrap(_, _, let wrapped, _): return add(derived(from: key, wrapped), owner)
        case .copyObject: return add(key, owner)
        case .createObject(let template):
            guard case .bytes(let value)? = template.first(where: { $0.type == CKA.VALUE })?.value else {
                throw Rejection(CKR.TEMPLATE_INCOMPLETE, from: .module)
            }
            return add(Key(value: ToyCryptography.number(value)), owner)
        case .generatePackaged:
            let value = ToyCryptography.mix(incarnation, request.number)
            _ = add(Key(value: value), owner)
            return .packaged(
                [memory.lastHandle], incarnation: incarnation, packages: [ToyCryptography.bytes(value)])
        case .restore(let package): return add(Key(value: ToyCryptography.number(package)), owner)
        case .destroyObject(.hostObject(let handle, _)): memory.objects[handle] = nil
        case .cancel(let number):
            memory.cancelledRequests.insert(number)
            release { $0.request == number }
        case .closeSession:
            memory.closedSessions[request.session] = request.number
            release { $0.session == request.session }

        case .streamBegin(let number, let function, _, _):
            guard memory.streams[number] == nil else { throw Rejection(CKR.DEVICE_MEMORY, from: .tokenHost) }
            memory.streams[number] = ModelStream(
                function: function, key: key, owner: owner, isCompared: request.check != nil,
                heldBackBlocks: address.hsm % 2)
        case .streamUpdate(let number, let piece): return try update(number, with: piece)
        case .streamUpdateKey(let number, _):
            return try update(number, with: ToyCryptography.bytes(key.value))
        case .streamEnd(let number, let signature): return try end(number, signature: signature)
        case .streamAbandon(let number): memory.streams[number] = nil

        case .objects(let id, .create):
            return try forward(id) { catalog.create(.init(objectClass: CKO.DATA), id: id) }
        case .objects(let id, .destroy(let number)):
            return try forward(id) { catalog.destroy(number, id: id) }
        case .keep(let id, _, _):
            if key.comesFromMasterKey, !key.hasFingerprint {
                // Nothing has checked this copy. While its proof is late, the caller is told to ask again.
                do { try proveMasterKey() } catch {
                    guard error.reply.isPendingProof else { throw error }
                    break
                }
            }
            return try forward(id) {
                catalog.create(.init(objectClass: CKO.SECRET_KEY, value: key.value), id: id)
            }
        case .listObjects(let page) where page != 0:
            return .bytes(ObjectListChanges.index(requestedBy: page).map(catalog.objectChanges) ?? [])
        case .listObjects(page: 0):
            guard let list = try? catalog.objectList() else {
                throw Rejection(CKR.DEVICE_ERROR, from: .tokenHost)
            }
            return .bytes(list)
        default:
            monitor.fail("the model of a token host lacks \(request.operation)")
            throw Rejection(CKR.FUNCTION_NOT_SUPPORTED, from: .tokenHost)
        }
        return .none
    }

    /// The value with which the HSM computes.
    private func value(of key: Key) -> UInt64 {
        failures.contains(where: \.corrupts) ? ToyCryptography.mix(key.value, UInt64(address.hsm)) : key.value
    }

    private func compute(_ function: DataFunction, _ key: Key, _ input: [UInt8], _ signature: [UInt8])
        throws(Rejection) -> Body
    {
        switch function {
        case .encrypt: return .bytes(ToyCryptography.cipher(input, key: value(of: key)))
        case .decrypt:
            let padded = ToyCryptography.cipher(input, key: value(of: key))
            guard padded.starts(with: ToyCryptography.padding) else {
                throw Rejection(CKR.ENCRYPTED_DATA_INVALID, from: .module)
            }
            return .bytes(Array(padded.dropFirst(ToyCryptography.padding.count)))
        case .verify:
            guard signature == ToyCryptography.mac(input, key: value(of: key)) else {
                throw Rejection(CKR.SIGNATURE_INVALID, from: .module)
            }
            return .none
        default: return .bytes(ToyCryptography.mac(input, key: value(of: key)))
        }
    }

    private func derived(from key: Key, _ data: [UInt8]) -> Key {
        Key(
            value: ToyCryptography.derive(from: value(of: key), data),
            comesFromMasterKey: key.comesFromMasterKey)
    }

    private func add(_ key: Key, _ owner: Owner) -> Body {
        memory.lastHandle += 1
        memory.objects[memory.lastHandle] = (key, owner)
        return .handles([memory.lastHandle], incarnation: incarnation)
    }

    private func takeStream(_ number: StreamNumber) throws(Rejection) -> ModelStream {
        guard let stream = memory.streams.removeValue(forKey: number) else {
            throw Rejection(CKR.OPERATION_NOT_INITIALIZED, from: .tokenHost)
        }
        return stream
    }

    private func update(_ number: StreamNumber, with piece: [UInt8]) throws(Rejection) -> Body {
        var stream = try takeStream(number)
        defer { memory.streams[number] = stream }
        if stream.hasReceived(piece) { monitor.fail("a stream on \(address) received a piece twice") }
        return .bytes(stream.update(piece, key: value(of: stream.key)))
    }

    private func end(_ number: StreamNumber, signature: [UInt8]) throws(Rejection) -> Body {
        var stream = try takeStream(number)
        let rest = stream.end(key: value(of: stream.key))
        if stream.function == .encrypt { monitor.completedOutputs.append(stream.output) }
        guard stream.function == .verify else { return .bytes(rest) }
        guard rest == signature else { throw Rejection(CKR.SIGNATURE_INVALID, from: .module) }
        return .bytes([])
    }

    /// The first request passes a change on to the cluster, and a later one gets its outcome.
    private func forward(_ id: RequestID, _ apply: () -> Void) throws(Rejection) -> Body {
        if memory.forwardedChanges.insert(id).inserted {
            apply()
            return .none
        }
        guard case let numbers?? = catalog.outcomes[id] else {
            throw Rejection(CKR.OBJECT_HANDLE_INVALID, from: .tokenHost)
        }
        return .handles(numbers, incarnation: 0)
    }
}
