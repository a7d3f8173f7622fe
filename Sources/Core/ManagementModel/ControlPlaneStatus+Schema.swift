// OpenAPI notes for the types in ControlPlaneStatus.swift.

extension ControlPlaneStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Where the cluster stores its log, as one node sees it.",
        .member("available", "Whether the node knows a leader."),
        .member("etcd", "Present if the node's configuration names an etcd."),
    ]
}

extension ControlPlaneStatus.Etcd: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("error", "Why the node cannot use etcd, or could not migrate to it."),
        .member("unreachable", "The endpoints that failed the last check."),
    ]
}

extension MigrateControlPlane: DocumentedType {
    package static let schema: [SchemaNote] = ["The engine to migrate to."]
}
