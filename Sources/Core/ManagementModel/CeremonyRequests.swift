// Bodies for key ceremonies, in which each custodian enters one component under their own account.

import ClusterModel

/// The body of POST /v1/ceremonies.
package struct StartCeremony: MasterKeyBody {
    package struct Source: CheckedBody {
        package var algorithm: String
        package var custodians: [String]
        /// The expected check value of the complete key, in hexadecimal.
        package var checkValue: String?
        package var supplier: String?

        package enum CodingKeys: String, CodingKey, CaseIterable {
            case algorithm, custodians, checkValue, supplier
        }

        package func validate() throws(ManagementError) {
            _ = try KeyAlgorithm.parse(algorithm)
            try SupplierKeyName.check(supplier)
            guard (2...CeremonyLimits.components).contains(custodians.count),
                Set(custodians).count == custodians.count
            else {
                throw .invalid(
                    "the list of custodians is not valid",
                    "Name 2 to \(CeremonyLimits.components) different accounts.")
            }
            for name in custodians { try AccessLimits.validate(name: name) }
            if let checkValue, !CeremonyLimits.checkValueBytes.contains(Hex.decode(checkValue)?.count ?? 0) {
                throw .invalid("checkValue is not valid", "Write 6 to 16 hexadecimal digits.")
            }
        }
    }

    package var source: Source
    package var common: MasterKeyMembers

    package init(source: Source, common: MasterKeyMembers) { (self.source, self.common) = (source, common) }

    package init(
        algorithm: String, custodians: [String], parameters: MasterKeyParameters = .init(),
        checkValue: String? = nil, supplier: String? = nil
    ) {
        source = Source(
            algorithm: algorithm, custodians: custodians, checkValue: checkValue, supplier: supplier)
        common = MasterKeyMembers(parameters)
    }
}

/// The body of POST /v1/ceremonies/:id/components.
package struct EnterComponent: CheckedBody, SecretBody {
    @JSONMember<Secret> private var value: SecretValue
    @JSONMember<CheckValue> private var checkValue: [UInt8]

    package enum CodingKeys: String, CodingKey, CaseIterable { case value, checkValue }

    package init(_ component: KeyComponent) {
        value = component.value
        checkValue = component.checkValue
    }

    package var component: KeyComponent { KeyComponent(value: value, checkValue: checkValue) }

    private enum CheckValue: HexFormat {
        static let byteCounts = CeremonyLimits.checkValueBytes
        static let malformed = ManagementError(
            .componentRefused, detail: "The component or its check value is malformed.",
            whatToDo: "Enter both in hexadecimal, the check value with 6 to 16 digits.")
    }

    private enum Secret: MemberFormat {
        static func parse(_ text: String) throws(ManagementError) -> SecretValue {
            guard var bytes = Hex.decode(text) else { throw CheckValue.malformed }
            return SecretValue(moving: &bytes)
        }
        static func json(_ value: SecretValue) -> String? { value.hexadecimal }
    }
}

/// A key ceremony and its progress.
package struct CeremonyInfo: Hashable, Sendable, Codable {
    package var id: RequestID
    package var request: StartCeremony
    /// `open`, `completed`, `cancelled` or `expired`.
    package var state: String
    package var startedBy: String
    /// RFC 3339.
    package var expiresAt: String
    /// The custodians whose component is missing.
    package var waitingFor: [String] = []
    /// The label of the imported key.
    package var label: String?
    package var kcv: String?

    package init(id: RequestID, request: StartCeremony, state: String, startedBy: String, expiresAt: Int64) {
        self.id = id
        self.request = request
        self.state = state
        self.startedBy = startedBy
        self.expiresAt = Timestamp.text(secondsSince1970: expiresAt)
    }
}

extension CeremonyInfo: Validated {
    package func validate() throws(ManagementError) { try request.validate() }
}
