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
        let raw = pointer.pointee
        let (type, length) = (UInt64(raw.mechanism), Int(clamping: raw.ulParameterLen))
        guard view.mechanism(type) != nil else { throw Refusal(CKR_MECHANISM_INVALID) }
        let layout = view.layouts.layout(of: type)
        let bare = FlatMechanism(mechanism: WireMechanism(type))
        guard length > 0 else {
            guard layout?.isOptional != false else { throw .parameter }
            return bare
        }
        guard let layout else { throw .parameter }
        if let start = raw.pParameter, length <= OperationLimits.parameterBytes {
            let memory = UnsafeRawBufferPointer(start: start, count: length)
            if layout.plain?.contains(length) == true {
                return FlatMechanism(mechanism: WireMechanism(type, .bytes(Array(memory))))
            }
            if let reader = try ParameterReader(memory, layout, abi: hasWideNumbers ? .lp64 : .windows) {
                var flat = FlatMechanism(mechanism: WireMechanism(type, .init(reader.values, for: layout)))
                for handle in reader.handles {
                    flat.sources.append(try source(CK_OBJECT_HANDLE(clamping: handle), in: view))
                }
                flat.outputs = reader.outputs
                return flat
            }
        }
        guard layout.ignoresOthers else { throw .parameter }
        return bare
    }
}
