// Operations for the parameter layouts of vendor mechanisms.

import ClusterModel

extension API {
    static let mechanisms = OperationGroup("Endpoints", [listMechanisms, declareMechanism, removeMechanism])

    package static let listMechanisms = ManagementOperation<Void, NoBody, VendorMechanismList>(
        "listMechanisms", .get, "/v1/mechanisms", .none, for: .inventory,
        "List vendor mechanisms and the endpoints that serve them")

    package static let declareMechanism = ManagementOperation<Void, DeclareMechanism, VendorMechanismList>(
        "declareMechanism", .post, "/v1/mechanisms", .none, for: .administrator,
        "Declare or change the parameter layout of a vendor mechanism",
        examples: [
            """
            {"type": "0x80000B01", "name": "CKM_ACME_KDF", "vendors": ["acme"], \
            "layout": "ulong, pointer, length"}
            """
        ])

    package static let removeMechanism = ManagementOperation<UInt64, NoBody, VendorMechanismList>(
        "removeMechanism", .post, "/v1/mechanisms/{type}/remove", .mechanism, for: .administrator,
        "Remove the declaration of a vendor mechanism")
}

extension OperationParameters where Value == UInt64 {
    fileprivate static var mechanism: Self {
        let type = ParameterDescription(
            "type", .text(pattern: DeclareMechanism.numberPattern), "The CKM_ number.", example: "0x80000B01")
        return Self([type]) {
            try DeclareMechanism.number($0.path["type"] ?? "")
        } write: {
            RequestArguments(path: ["type": VendorMechanism.text(of: $0)])
        }
    }
}
