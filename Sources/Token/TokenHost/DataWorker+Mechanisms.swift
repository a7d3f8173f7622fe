import ClusterModel
import OperationWire
import PKCS11

// From the wire's mechanisms to the wrapper's. The token host goes by its own vendor and its own copy of the
// declarations, whatever the client's directory says.

/// A mechanism for the module, and what the module may write to its parameter.
struct BuiltMechanism {
    let mechanism: Mechanism
    private let outputs: [ParameterOutput]

    /// - Parameter find: The handle of a key that the parameter names.
    init(_ wire: WireMechanism, _ layout: ParameterLayout?, find: (ObjectReference) throws -> ObjectHandle)
        throws
    {
        var outputs: [ParameterOutput] = []
        func field(_ member: ParameterImage.Member) throws -> ParameterField {
            switch member {
            case .number(let number): return .number(UInt(number))
            case .inline(let bytes): return .inline(bytes)
            case .output(let bytes) where wire.returnsOutputs:
                let output = ParameterOutput()
                outputs.append(output)
                return .output(bytes, output)
            case .pointer(let bytes), .output(let bytes): return .pointer(bytes)
            case .key(let reference): return .object(try find(reference))
            case .structure(let members): return .structure(try members.map(field))
            }
        }
        let type = MechanismType(rawValue: UInt(wire.type))
        switch ParameterImage(wire.parameter, layout) {
        case nil: throw DataRefusal.parameter
        case .bytes(let bytes)?: mechanism = Mechanism(type, parameter: bytes)
        case .structure(let members)?: mechanism = Mechanism(type, structure: try members.map(field))
        }
        self.outputs = outputs
    }

    /// The reply to a call that has used the mechanism and produced `bytes`.
    func reply(_ bytes: [UInt8]) -> OperationReply.Body {
        let written = outputs.map(\.bytes)
        return written.allSatisfy(\.isEmpty) ? .bytes(bytes) : .bytesWithOutputs(bytes, written)
    }
}

extension DataWorker {
    func mechanism(_ wire: WireMechanism, _ client: DataClient) throws -> Mechanism {
        try build(wire, client).mechanism
    }

    func build(_ wire: WireMechanism, _ client: DataClient) throws -> BuiltMechanism {
        try BuiltMechanism(wire, try layout(of: wire)) { try find($0, client) }
    }

    /// Refuses a mechanism that no HSM may perform, or whose outputs would be lost.
    func checkMechanism(of operation: OperationWire.Operation) throws(DataRefusal) {
        guard let wire = operation.mechanism else { return }
        if StatefulSignatures.mechanisms.contains(wire.type) {
            throw DataRefusal(.mechanismInvalid, "stateful signatures are unsafe with replicated keys")
        }
        guard VendorMechanism.numbers.contains(wire.type), try layout(of: wire)?.hasOutputs == true else {
            return
        }
        switch operation {
        case .wrap, .unwrap, .data(.encrypt, _, _, _, _), .data(.decrypt, _, _, _, _),
            .streamBegin(_, .encrypt, _, _), .streamBegin(_, .decrypt, _, _):
            return
        default:
            throw DataRefusal(
                .mechanismInvalid, "this function cannot return the outputs of the mechanism's parameter")
        }
    }

    private func layout(of wire: WireMechanism) throws(DataRefusal) -> ParameterLayout? {
        guard VendorMechanism.numbers.contains(wire.type) else {
            return MechanismTable.row(wire.type)?.layout
        }
        let declared = service.policy?.current.declaredMechanisms ?? []
        guard let definition = VendorMechanism.definition(of: wire.type, declared: declared) else {
            return nil
        }
        if definition.applies(to: service.vendor) { return definition.parameterLayout }
        // A built-in definition is in force only in clusters with its vendor. Elsewhere the number has none.
        guard wire.parameter == .none, !declared.contains(definition) else {
            throw DataRefusal(.mechanismInvalid, "the mechanism is defined for another vendor's HSMs")
        }
        return nil
    }
}
