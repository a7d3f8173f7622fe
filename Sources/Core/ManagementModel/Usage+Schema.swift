// OpenAPI notes for the types in Usage.swift.

extension UsagePoint: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The HSM calls of about ten seconds. The latencies are absent without calls.",
        .member("at", "The end of the interval, in seconds since 1970."),
    ]
}

extension UsageSeries: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The calls of the cluster, or of one HSM, partition or application user.",
        .member("by", "Newer nodes may return other values.", .examples(Dimension.allCases.map(\.rawValue))),
        .member("history", "Oldest first. Only the cluster's series has points for intervals without calls."),
    ]
}

extension UsageReport: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The calls of the last hour, as far as the responding node has been running.",
        .member("missingNodes", "The members that do not report now."),
    ]
}

extension ApplicationRoute: DocumentedType {
    package static let schema: [SchemaNote] = [
        "An application's connection to an HSM through one node."
    ]
}

extension ApplicationError: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A failed call, as the application's provider reports it.",
        .member("at", "When it last occurred.", .dateTime),
    ]
}

extension ApplicationInfo: DocumentedType {
    package static let schema: [SchemaNote] = [
        "One process in one partition.",
        .member("client", "The holder of its certificate, or its user ID on a node's machine."),
        .member("user", "Absent if it has not logged in."),
        .member("connected", "False for a process that is listed only for its errors."),
        .member("providerVersion", "Absent if the provider has not stated it."),
        .member(
            "certificateExpiresAt", "For the certificate that its address has last presented.", .dateTime),
        .member("failovers", "How often a call has moved to another route."),
        .member("lastErrors", "Up to five of the last hour, newest first."),
    ]
}

extension ApplicationList: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A page of applications.",
        .member("missingNodes", "The members whose applications are unknown."),
    ]
}
