// OpenAPI notes for the types in MechanismRequests.swift.

extension DeclareMechanism: DocumentedType {
    static let numberPattern = "^0x[89A-Fa-f][0-9A-Fa-f]{7}$"

    package static let schema: [SchemaNote] = [
        "The meaning of a vendor-defined mechanism number.",
        .member("type", "The CKM_ number.", .pattern(numberPattern), .examples(["0x80000B01"])),
        .member("name", "The vendor's name for it.", .examples(["CKM_ACME_KDF"])),
        .member(
            "vendors", "The vendors whose HSMs mean this by the number.", .minimumCount(1),
            .items(.examples(["acme"]))),
        .member(
            "layout", "The fields of the parameter; see `hsmcluster mechanisms add --help`.",
            .examples(["ulong, pointer, length"])),
    ]
}

extension VendorMechanismList: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("mechanisms", "The built-in and declared definitions."),
        .member("unlisted", "Vendor mechanisms of HSMs to which no definition applies."),
    ]
}

extension VendorMechanismInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("declared", "False for a built-in definition."),
        .member("endpoints", "The endpoints of these vendors that have the mechanism."),
    ]
}

extension EndpointVendor: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("vendor", "Absent until a node that opens the endpoint has reported it.")
    ]
}
