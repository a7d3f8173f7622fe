// Bodies for key ceremonies, in which each custodian enters one component under their own account.

import ClusterModel

/// The body of POST /v1/ceremonies.
package struct StartCeremony: Hashable, Sendable, Codable {
    package var algorithm: String
    package var custodians: [String]
    package var comment: String?
    /// The expected check value of the complete key, in hexadecimal.
    package var checkValue: String?
    package var use: [String]?
    package var supplier: String?

    private enum CodingKeys: String, CodingKey, CaseIterable {
        case algorithm, custodians, comment, checkValue, use, supplier
    }

    package init(algorithm: String, custodians: [String]) {
        self.algorithm = algorithm
        self.custodians = custodians
    }

    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: CodingKeys.allCases.map(\.rawValue))
        let members = try decoder.container(keyedBy: CodingKeys.self)
        algorithm = try members.decode(String.self, forKey: .algorithm)
        custodians = try members.decode([String].self, forKey: .custodians)
        comment = try members.decodeIfPresent(String.self, forKey: .comment)
        checkValue = try members.decodeIfPresent(String.self, forKey: .checkValue)
        use = try members.use(.use)?.words
        supplier = try members.decodeIfPresent(String.self, forKey: .supplier)
        try GenerateMasterKey(algorithm: ImportMasterKey.algorithm(named: algorithm), comment: comment ?? "")
            .validate()
        try SupplierKeyName.check(supplier)
        guard (2...CeremonyLimits.components).contains(custodians.count),
            Set(custodians).count == custodians.count
        else {
            throw ManagementError.invalid(
                "the list of custodians is not valid",
                "Name 2 to \(CeremonyLimits.components) different accounts.")
        }
        for name in custodians { try AccessLimits.validate(name: name) }
        if let checkValue, !CeremonyLimits.checkValueBytes.contains(Hex.decode(checkValue)?.count ?? 0) {
            throw ManagementError.invalid("checkValue is not valid", "Write 6 to 16 hexadecimal digits.")
        }
    }
}

/// The body of POST /v1/ceremonies/:id/components.
package struct EnterComponent: Sendable, Codable, SecretBody {
    package var component: KeyComponent

    private enum Keys: String, CodingKey, CaseIterable { case value, checkValue }

    package init(_ component: KeyComponent) { self.component = component }

    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue))
        let members = try decoder.container(keyedBy: Keys.self)
        guard var value = Hex.decode(try members.decode(String.self, forKey: .value)),
            let checkValue = Hex.decode(try members.decode(String.self, forKey: .checkValue)),
            CeremonyLimits.checkValueBytes.contains(checkValue.count)
        else {
            throw ManagementError(
                .componentRefused, detail: "The component or its check value is malformed.",
                whatToDo: "Enter both in hexadecimal, the check value with 6 to 16 digits.")
        }
        component = KeyComponent(value: SecretValue(moving: &value), checkValue: checkValue)
    }

    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        var bytes = component.value.bytes()
        defer { bytes.zero() }
        try members.encode(Hex.encode(bytes), forKey: .value)
        try members.encode(Hex.encode(component.checkValue), forKey: .checkValue)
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
