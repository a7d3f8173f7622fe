internal import ClusterModel
internal import Failover
internal import OperationWire

// What C_GetMechanismList and C_GetMechanismInfo report: only what a call can succeed with.

/// The parameter layouts that apply in one directory.
struct MechanismLayouts: Sendable {
    private var vendorLayouts: [UInt64: ParameterLayout] = [:]
    /// False for an older node.
    let hasGeneralEncoding: Bool

    init(_ directory: Directory) {
        hasGeneralEncoding = directory.vendorMechanisms != nil
        for definition in directory.vendorMechanisms ?? [] {
            vendorLayouts[definition.type] = definition.parameterLayout
        }
    }

    /// Nil if no parameter can be passed with the mechanism.
    func layout(of type: UInt64) -> ParameterLayout? {
        guard let layout = MechanismTable.row(type)?.layout else { return vendorLayouts[type] }
        return hasGeneralEncoding || layout.fields.isEmpty || layout.encoding != .general ? layout : nil
    }
}

extension DirectoryView {
    /// The CKF_MESSAGE_ flags, CKF_ENCAPSULATE and CKF_DECAPSULATE, whose functions the provider does not have.
    private static let unsupportedFlags: UInt64 = 0x3E | 0x3000_0000
    /// CKF_ENCRYPT to CKF_DERIVE.
    private static let functionFlags: UInt64 = 0xF_FF00

    /// Whether a vendor mechanism has been redefined since the application named it. A key that is derived again would
    /// then get another value.
    func isRedefined(_ mechanism: FlatMechanism) -> Bool {
        mechanism.definition.map { $0 != layouts.layout(of: mechanism.mechanism.type)?.digest ?? 0 } ?? false
    }

    /// The mechanisms that can be used now, or all that are listed while no HSM is in service.
    var usableMechanisms: [MechanismDescription] {
        directory.allMechanisms.compactMap { mechanism in
            usable.isEmpty || !endpoints(with: mechanism.type).intersection(usable).isEmpty
                ? listedMechanism(mechanism.type) : nil
        }
    }

    /// The mechanism with the flags of the functions that work; nil if it is not listed.
    func listedMechanism(_ type: UInt64) -> MechanismDescription? {
        guard var mechanism = mechanism(type), let layout = layouts.layout(of: type) else { return nil }
        let offered = mechanism.flags
        mechanism.flags &= ~Self.unsupportedFlags
        if VendorMechanism.numbers.contains(type), layout.hasOutputs {
            mechanism.flags &= ~Self.functionFlags | ParameterLayout.functionsWithOutputs
        }
        // Some tokens list a mechanism that works without any flag.
        return mechanism.flags & Self.functionFlags != 0 || mechanism.flags == offered ? mechanism : nil
    }
}
