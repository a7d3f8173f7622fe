// OpenAPI notes for the types of ClusterModel.

import ClusterModel

extension CertificateID: DocumentedType {
    package static let schema: [SchemaNote] = [.sameAs(RevokeCertificate.self)]
}

extension PINReference.Source: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member(
            "file", "A file's absolute path.", .count(1, EndpointDefinitionLimits.textBytes),
            .examples(["/etc/hsmcluster/hsm-a.pin"])),
        .member("environment", "An environment variable.", .count(1, EndpointDefinitionLimits.textBytes)),
        .member("credential", "A systemd credential.", .count(1, EndpointDefinitionLimits.textBytes)),
    ]
}

extension LifecyclePolicy: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member(
            "deletionDelaySeconds",
            "How long a destroyed key can be undeleted. Zero removes keys from the HSMs immediately."),
        .member(
            "deletedKeyLimit",
            "The number of destroyed application keys that are retained. Beyond it, the oldest is purged early."
        ),
        .member(
            "rotationPeriodSeconds",
            "The age at which the current master key is due for rotation. Zero disables the warning."),
    ]
}

extension AskedRequest: DocumentedType {
    package static let schema: [SchemaNote] = [.inline, .member("body", "JSON.")]
}

extension TransportPublicKey: DocumentedType {
    package static let schema: [SchemaNote] = [
        .member("wraps", .items(.extensible)),
        .member("hashes", .items(.extensible)),
    ]
}
