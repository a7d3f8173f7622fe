internal import CCryptoki
internal import ClusterModel
internal import OperationWire

// From CK_MECHANISM to a value without pointers. A parameter without a known layout is refused, because a pointer in
// it would mean nothing in another process.

extension Library {
    /// Reads a mechanism.
    func mechanism(
        _ pointer: UnsafePointer<CK_MECHANISM>?, in view: DirectoryView
    ) throws(Refusal) -> FlatMechanism {
        guard let pointer else { throw .arguments }
        let raw: CK_MECHANISM = pointer.pointee
        let isListed: Bool = view.mechanism(UInt64(raw.mechanism)) != nil
        guard isListed || MechanismTable.mayWorkUnlisted(UInt64(raw.mechanism)) else {
            throw Refusal(CKR_MECHANISM_INVALID)
        }
        do throws(Refusal) {
            return try flatten(raw, in: view)
        } catch { throw isListed ? error : Refusal(CKR_MECHANISM_INVALID) }
    }

    private func flatten(_ raw: CK_MECHANISM, in view: DirectoryView) throws(Refusal) -> FlatMechanism {
        let (type, length) = (UInt64(raw.mechanism), Int(clamping: raw.ulParameterLen))
        let layout = view.layouts.layout(of: type)
        var flat = FlatMechanism(mechanism: WireMechanism(type))
        if VendorMechanism.numbers.contains(type) { flat.definition = layout?.digest ?? 0 }
        guard length > 0 else {
            guard layout?.isOptional != false else { throw .parameter }
            return flat
        }
        guard let layout else { throw .parameter }
        if let start = raw.pParameter, length <= OperationLimits.parameterBytes {
            let memory = UnsafeRawBufferPointer(start: start, count: length)
            if layout.plain?.contains(length) == true {
                flat.mechanism.parameter = .bytes(Array(memory))
                return flat
            }
            if let reader = try ParameterReader(memory, layout, abi: hasWideNumbers ? .lp64 : .windows) {
                flat.mechanism.parameter = .init(reader.values, for: layout)
                for handle in reader.handles {
                    flat.sources.append(try source(CK_OBJECT_HANDLE(clamping: handle), in: view))
                }
                flat.outputs = reader.outputs
                return flat
            }
        }
        guard layout.ignoresOthers else { throw .parameter }
        return flat
    }
}
