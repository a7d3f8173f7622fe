// OpenAPI notes for the member formats whose values do not follow from `NameFormat` or `HexFormat`.

import ClusterModel

extension KeyAlgorithm.Generated {
    package static var notes: [SchemaNote] { [.values(of: KeyAlgorithm.allCases.filter(\.isGenerated))] }
}

extension KeyUsage {
    package static var notes: [SchemaNote] { [.items(.values(["derive", "encrypt", "sign"]))] }
}

extension SignatureMechanism {
    package static var notes: [SchemaNote] { [.values(all.map(\.name))] }
}

extension AccessRole.List {
    package static var notes: [SchemaNote] { [.items(.values(of: AccessRole.allCases))] }
}

extension ApprovalAction.List {
    package static var notes: [SchemaNote] { [.items(.values(of: ApprovalAction.allCases))] }
}

extension ControlPlaneStatus.Engine {
    package static var notes: [SchemaNote] { [.values(of: allCases)] }
}
