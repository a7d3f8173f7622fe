internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Sign, verify, encrypt, decrypt and digest (PKCS#11 v2.40 §5.8 to §5.12). C_…Init costs nothing: it is sent together
// with the data. Pieces of a signature or a digest are kept and sent as one operation, up to
// `ProviderLimits.pieceBytes`. Beyond that, the provider hashes them if it can (Prehashing.swift). Otherwise, and for
// encryption in pieces, the operation runs as a stream on one endpoint (StreamSteps.swift). Pieces that give no output
// are still sent in batches (StepSize.swift).

extension DataFunction {
    /// The flag that a key needs.
    fileprivate var keyFlag: Directory.Key.Flags? {
        switch self {
        case .sign: .sign
        case .verify: .verify
        case .signRecover: .signRecover
        case .verifyRecover: .verifyRecover
        case .encrypt: .encrypt
        case .decrypt: .decrypt
        case .digest: nil
        }
    }
}

extension ActiveOperation {
    /// True when pieces give output on the way, so that they cannot be kept back. PKCS #1 v1.5 unpadding gives none,
    /// and only a single request takes the same time for valid and invalid padding.
    fileprivate var givesOutputOnTheWay: Bool {
        function == .encrypt
            || function == .decrypt && mechanism.mechanism.family != .rsaPKCS
    }

    /// The whole input of an operation without such output, as long as none of it has been sent or hashed.
    var bufferedInput: [UInt8]? { !hasStream && !givesOutputOnTheWay ? kept?.tail.bytes : nil }
}

extension Library {
    // MARK: Init

    func begin(
        _ function: DataFunction, _ session: Session, _ mechanism: UnsafePointer<CK_MECHANISM>?,
        key handle: CK_OBJECT_HANDLE?
    ) throws(Refusal) {
        // Without a mechanism it ends what is under way (PKCS#11 v3.0 §5.8 to §5.13).
        guard mechanism != nil else { return try cancel(function, session) }
        try session.with { state throws(Refusal) in
            guard state.operations[function] == nil else { throw .operationActive }
            let view = try self.view(&state)
            let flat = try self.mechanism(mechanism, in: view)
            var operation = ActiveOperation(function: function, key: nil, mechanism: flat)
            if let handle {
                let source = try self.source(handle, in: view)
                if case .token(let number) = source, let key = view.key(number: number),
                    let flag = function.keyFlag, !key.flags.contains(flag)
                {
                    throw Refusal(forbiddenUseOf: key)
                }
                operation.key = self.usable(source, in: view)
                operation.lacksLogin = self.asksForLogin(source, in: view)
            }
            try self.checkInit(operation, &state, session, in: view)
            state.operations[function] = operation
        }
    }

    /// Gives an operation up, if there is one.
    func cancel(_ function: DataFunction, _ session: Session) throws(Refusal) {
        try session.with { state throws(Refusal) in
            guard let operation = state.operations.remove(function) else { return }
            self.abandon(operation, session)
        }
    }

    // MARK: Single part

    /// C_Sign, C_Encrypt, C_Digest and the like: data in, output by the two-call convention.
    func whole(
        _ function: DataFunction, _ session: Session, _ data: UnsafeBufferPointer<UInt8>,
        into output: UnsafeMutablePointer<UInt8>?, length: UnsafeMutablePointer<CK_ULONG>?
    ) throws(Refusal) {
        try session.with { state throws(Refusal) in
            var operation = try state.operation(function)
            // Wrong use of a multi-part operation does not end it; everything else that fails does.
            guard !operation.isMultipart else { throw .operationActive }
            guard let length else { throw self.end(function, &state, .arguments) }
            if operation.pending?.call != .whole || operation.pending?.input.elementsEqual(data) != true {
                operation.pending = nil
                var pending = PendingOutput(call: .whole, input: Array(data), output: [])
                do throws(Refusal) {
                    if function == .encrypt, Self.fitsOneMessage(data) {
                        let result = try self.encrypt(operation, pending.input, &state, session)
                        (pending.output, pending.parameterOutputs) = (result.bytes, result.outputs)
                    } else {
                        pending.output = try self.compute(operation, data, signature: [], &state, session)
                    }
                } catch { throw self.end(function, &state, error) }
                operation.pending = pending
            }
            try self.deliver(&operation, &state, into: output, length: length, ends: true)
        }
    }

    /// C_Verify.
    func verify(
        _ session: Session, _ data: UnsafeBufferPointer<UInt8>, signature: UnsafeBufferPointer<UInt8>
    ) throws(Refusal) {
        try session.with { state throws(Refusal) in
            let operation = try state.operation(.verify)
            guard !operation.isMultipart else { throw .operationActive }
            state.operations[.verify] = nil
            guard signature.count <= OperationLimits.attributeBytes else {
                throw Refusal(CKR_SIGNATURE_LEN_RANGE)
            }
            _ = try self.compute(operation, data, signature: Array(signature), &state, session)
        }
    }

    /// Does the whole operation in one message, or in pieces when it is longer than a message.
    private func compute(
        _ operation: ActiveOperation, _ data: UnsafeBufferPointer<UInt8>, signature: [UInt8],
        _ state: inout SessionState, _ session: Session
    ) throws(Refusal) -> [UInt8] {
        let function = operation.function
        if Self.fitsOneMessage(data) {
            let input = Array(data)
            return try oneMessage(operation, input, signature: signature, &state, session)
        }
        guard function != .signRecover, function != .verifyRecover, data.count <= ProviderLimits.callBytes
        else { throw .dataLength }
        var operation: ActiveOperation = operation
        operation.kept = KeptInput(borrowing: data)
        defer { abandon(operation, session) }
        let output = try takeAll(&operation, data, &state, session)
        return try output + finish(&operation, signature: signature, &state, session)
    }

    /// An encryption adds a block or a tag.
    private static func fitsOneMessage(_ data: UnsafeBufferPointer<UInt8>) -> Bool {
        data.count <= OperationLimits.dataBytes - blockBytes
    }

    private func encrypt(
        _ operation: ActiveOperation, _ input: [UInt8], _ state: inout SessionState, _ session: Session
    ) throws(Refusal) -> Ciphertext {
        let view = try view(&state)
        return try operation.mechanism.ciphertext(in: view) { mechanism throws(Refusal) in
            var operation = operation
            operation.mechanism = mechanism
            return try send(operation, input, signature: [], session, in: view)
        }
    }

    /// Takes input of any length; gives what comes out on the way.
    private func takeAll(
        _ operation: inout ActiveOperation, _ data: UnsafeBufferPointer<UInt8>, _ state: inout SessionState,
        _ session: Session
    ) throws(Refusal) -> [UInt8] {
        guard data.count <= ProviderLimits.callBytes else { throw .dataLength }
        var output: [UInt8] = []
        var rest = data[...]
        while !rest.isEmpty {
            var piece = Array(rest.prefix(ProviderLimits.pieceBytes))
            defer { piece.wipe() }
            rest = rest.dropFirst(piece.count)
            operation.streams.size.largestPiece = max(operation.streams.size.largestPiece, piece.count)
            if operation.givesOutputOnTheWay {
                output += try advance(&operation, by: .update(piece), &state, session)
            } else {
                try take(&operation, piece, &state, session)
            }
        }
        return output
    }

    /// - Parameter hsm: The HSM to try first.
    func oneMessage(
        _ operation: ActiveOperation, _ input: [UInt8], signature: [UInt8], preferring hsm: String? = nil,
        _ state: inout SessionState, _ session: Session
    ) throws(Refusal) -> [UInt8] {
        switch try send(
            operation, input, signature: signature, preferring: hsm, session, in: try view(&state))
        {
        case .bytes(let bytes): return bytes
        case .none where operation.function == .verify: return []
        default: throw .device
        }
    }

    private func send(
        _ operation: ActiveOperation, _ input: [UInt8], signature: [UInt8], preferring hsm: String? = nil,
        _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> OperationReply.Body {
        let call: ProviderCall = ProviderCall(
            session: session.handle, view: view, keys: operation.sources, mechanism: operation.mechanism,
            preferred: hsm.map { view.table.routes(toHSMs: [$0]) })
        let (function, mechanism, hasKey) = (operation.function, operation.mechanism, operation.key != nil)
        return try perform(call) { references in
            .data(
                function, key: hasKey ? references[0] : nil,
                mechanism.wire(references.dropFirst(hasKey ? 1 : 0)),
                input: input, signature: signature)
        }.reply.body
    }

    // MARK: Multi-part

    /// C_SignUpdate, C_VerifyUpdate and C_DigestUpdate: input without output.
    func update(
        _ function: DataFunction, _ session: Session, _ data: UnsafeBufferPointer<UInt8>
    ) throws(Refusal) {
        try session.with { state throws(Refusal) in
            var operation = try state.operation(function)
            guard operation.pending == nil else { throw .operationActive }
            operation.isMultipart = true
            // Otherwise each piece would copy the kept input.
            state.operations[function] = nil
            do throws(Refusal) {
                _ = try self.takeAll(&operation, data, &state, session)
                state.operations[function] = operation
            } catch {
                state.operations[function] = operation
                throw self.end(function, &state, error, session)
            }
        }
    }

    /// C_DigestKey. The value stays on the endpoint, so the digest goes on as a stream there.
    func digestKey(_ session: Session, _ handle: CK_OBJECT_HANDLE) throws(Refusal) {
        try session.with { state throws(Refusal) in
            var operation = try state.operation(.digest)
            guard operation.pending == nil else { throw .operationActive }
            let view = try self.view(&state)
            let source = try self.source(handle, in: view)
            operation.isMultipart = true
            do throws(Refusal) {
                operation.prehash = nil
                try self.sendBatch(of: &operation, &state, session)
                _ = try self.advance(&operation, by: .key(source), &state, session)
                state.operations[.digest] = operation
            } catch {
                state.operations[.digest] = operation
                throw self.end(.digest, &state, error, session)
            }
        }
    }

    /// Takes a piece of a signature or a digest.
    private func take(
        _ operation: inout ActiveOperation, _ piece: [UInt8], _ state: inout SessionState, _ session: Session
    ) throws(Refusal) {
        if let count = operation.bufferedInput?.count {
            if count + piece.count <= ProviderLimits.pieceBytes {
                _ = operation.kept?.append(.update(piece), within: replayBudget)
                return
            }
            try beginPrehash(&operation, &state, session)
        }
        // A batch ends where a piece does, because some tokens accept only whole blocks.
        if !operation.hasStream || operation.batch.count + piece.count > ProviderLimits.pieceBytes {
            try sendBatch(of: &operation, &state, session)
        }
        // Without a stream, the piece either begins one or is only hashed here.
        guard operation.hasStream else { return try send(piece: piece, of: &operation, &state, session) }
        operation.batch.append(piece[...])
        if operation.batch.count == ProviderLimits.pieceBytes
            || clock.now().nanoseconds >= operation.batchDueAt
        {
            try sendBatch(of: &operation, &state, session)
        }
    }

    private func sendBatch(
        of operation: inout ActiveOperation, _ state: inout SessionState, _ session: Session
    ) throws(Refusal) {
        guard !operation.batch.isEmpty else { return }
        let batch = Swift.exchange(&operation.batch, with: InputBuffer())
        defer { withExtendedLifetime(batch) {} }
        try send(piece: batch.bytes, of: &operation, &state, session)
    }

    private func send(
        piece: [UInt8], of operation: inout ActiveOperation, _ state: inout SessionState, _ session: Session
    ) throws(Refusal) {
        _ = try advanceHashing(&operation, by: .update(piece), &state, session)
        operation.batchDueAt = clock.now().nanoseconds + ProviderLimits.batchNanoseconds
    }

    /// C_SignFinal, C_DigestFinal, C_EncryptFinal and C_DecryptFinal.
    func final(
        _ function: DataFunction, _ session: Session, into output: UnsafeMutablePointer<UInt8>?,
        length: UnsafeMutablePointer<CK_ULONG>?
    ) throws(Refusal) {
        try session.with { state throws(Refusal) in
            var operation = try state.operation(function)
            if operation.pending?.call == .whole { throw .operationActive }
            guard let length else { throw self.end(function, &state, .arguments, session) }
            operation.isMultipart = true
            if operation.pending?.call != .final {
                guard operation.pending == nil else { throw .operationActive }
                do throws(Refusal) {
                    let result = try self.finish(&operation, signature: [], &state, session)
                    operation.pending = PendingOutput(call: .final, input: [], output: result)
                } catch {
                    state.operations[function] = operation
                    throw self.end(function, &state, error, session)
                }
            }
            try self.deliver(&operation, &state, into: output, length: length, ends: true)
        }
    }

    /// C_VerifyFinal.
    func verifyFinal(_ session: Session, signature: UnsafeBufferPointer<UInt8>) throws(Refusal) {
        try session.with { state throws(Refusal) in
            var operation = try state.operation(.verify)
            state.operations[.verify] = nil
            defer { self.abandon(operation, session) }
            guard signature.count <= OperationLimits.attributeBytes else {
                throw Refusal(CKR_SIGNATURE_LEN_RANGE)
            }
            _ = try self.finish(&operation, signature: Array(signature), &state, session)
        }
    }

    private func finish(
        _ operation: inout ActiveOperation, signature: [UInt8], _ state: inout SessionState,
        _ session: Session
    ) throws(Refusal) -> [UInt8] {
        if let input = operation.bufferedInput {
            let (start, deadline) = (clock.now(), try view(&state).router.settings.deadline)
            do throws(Refusal) {
                return try oneMessage(operation, input, signature: signature, &state, session)
            } catch {
                guard let cause = error.cause else { throw error }
                let wasSlow = input.count > StepSize.initialBytes && (clock.now() - start) * 2 >= deadline
                operation.streams.size.noteFailure(of: input.count)
                guard
                    StepSize.mayBlameSize(UInt64(error.code)) || cause.failure == .busy
                        || cause.isOutage && wasSlow,
                    operation.streams.size.reduce()
                else { throw error }
            }
        }
        try sendBatch(of: &operation, &state, session)
        return try advanceHashing(&operation, by: .end(signature: signature), &state, session)
    }

    /// C_EncryptUpdate and C_DecryptUpdate.
    func transform(
        _ function: DataFunction, _ session: Session, _ data: UnsafeBufferPointer<UInt8>,
        into output: UnsafeMutablePointer<UInt8>?, length: UnsafeMutablePointer<CK_ULONG>?
    ) throws(Refusal) {
        try session.with { state throws(Refusal) in
            var operation = try state.operation(function)
            if let pending = operation.pending, pending.call != .update { throw .operationActive }
            guard let length else { throw self.end(function, &state, .arguments, session) }
            if operation.pending == nil, output == nil {
                // Only a bound: what the piece gives is known when it has been done, which a query must not do.
                length.pointee = CK_ULONG(clamping: operation.heldBackBytes + data.count + Self.blockBytes)
                return
            }
            operation.isMultipart = true
            if let pending = operation.pending {
                // After CKR_BUFFER_TOO_SMALL only the same piece can come: the endpoint has it already.
                guard pending.input.elementsEqual(data) else {
                    throw self.end(function, &state, Refusal(CKR_FUNCTION_FAILED), session)
                }
            } else {
                do throws(Refusal) {
                    let result = try self.takeAll(&operation, data, &state, session)
                    operation.heldBackBytes = max(0, operation.heldBackBytes + data.count - result.count)
                    operation.pending = PendingOutput(call: .update, input: Array(data), output: result)
                } catch {
                    state.operations[function] = operation
                    throw self.end(function, &state, error, session)
                }
            }
            try self.deliver(&operation, &state, into: output, length: length, ends: false)
        }
    }

    /// More than a block of any cipher: what a piece may give beyond its own length.
    private static var blockBytes: Int { 64 }

    // MARK: Ends

    /// Hands the pending output out; afterwards the operation is over, or goes on without it.
    private func deliver(
        _ operation: inout ActiveOperation, _ state: inout SessionState,
        into output: UnsafeMutablePointer<UInt8>?, length: UnsafeMutablePointer<CK_ULONG>, ends: Bool
    ) throws(Refusal) {
        let function = operation.function
        var isOver: Bool = false
        defer {
            if isOver { state.operations.remove(function) } else { state.operations[function] = operation }
        }
        try handOut(operation.pending?.output ?? [], into: output, length: length)
        guard output != nil else { return }
        operation.mechanism.deliver(operation.pending?.parameterOutputs ?? [])
        if operation.function == .decrypt { operation.pending?.output.wipe() }
        operation.pending = nil
        isOver = ends
    }

    /// Ends an operation that failed.
    private func end(
        _ function: DataFunction, _ state: inout SessionState, _ refusal: Refusal, _ session: Session? = nil
    ) -> Refusal {
        if let operation = state.operations.remove(function), let session {
            abandon(operation, session)
        }
        return refusal
    }
}
