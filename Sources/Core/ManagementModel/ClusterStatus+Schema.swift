// OpenAPI notes for the types in ClusterStatus.swift.

extension ClusterStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "One node's view of the cluster.",
        .member("quorum", "Whether the node sees a quorum."),
        .member("leader", "The leader, or null if there is none.", .nullable, .required),
        .member("publicDataObjects", "The first 100 data objects that can be read without login."),
        .member("expiries", "The first 100 credentials that expire within 30 days or have just expired."),
        .member("orphans", "The number of orphaned objects on endpoints.", .minimum(0)),
        .member("warnings", "The responding node's critical conditions and warnings, as sentences."),
        .member("conditions", "Everything that is wrong, the most severe first."),
        .member("lastBackupAt", "The last backup that a reachable node has recorded.", .dateTime),
        .member("ageMilliseconds", "Time since the last contact with a leader that had a quorum."),
    ]
}

extension PublicDataObject: DocumentedType {
    package static let schema: [SchemaNote] = [
        .inline,
        .member("explicit", "The application asked for a public object."),
    ]
}

extension MachineStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "The status of a node's machine.",
        .member("clockMilliseconds", "Its clock, in milliseconds since 1970."),
        .member("freeBytes", "Free space on the file system of the state directory."),
        .member("backupAt", "The time of the node's last complete backup, in seconds since 1970."),
    ]
}

extension NodeStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "A node as seen by the responding node.",
        .member(
            "role", "The Raft role. Newer nodes may return other values.",
            .examples(["leader", "follower", "candidate", "unknown"])),
        .member(
            "state", "The liveness. Newer nodes may return other values.",
            .examples(["alive", "suspect", "dead", "unknown"])),
        .member(
            "health",
            "Whether it can do its job; absent if it is unreachable. Newer nodes may return other values.",
            .examples([
                "healthy", "lagging", "no quorum", "disk stalled", "disk full", "removed", "halted",
                "obsolete",
            ])),
        .member("address", "The peer address, as host:port."),
        .member("isLocal", "Whether it is the responding node."),
        .member("api", "The URL of its API."),
        .member(
            "membership", "The voting status. Newer nodes may return other values.",
            .examples(["voter", "learner", "removed", "none"])),
        .member("witness", "True for a node that opens no HSM."),
        .member("unconfirmed", "True if it has not confirmed a withdrawal of access."),
        .member("links", "The peers that it hears; absent if that is unknown."),
        .member("matchIndex", "The last log entry known to be stored there."),
    ]
}

extension EndpointStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "One endpoint as the cluster sees it.",
        .member("restrictions", "What the HSM rejected in the trials, such as no-export."),
        .member("sharedStore", "The vendor-replicated key store that it is a path to."),
        .member("masterKeysVerifiedAt", "When all master key replicas were last found.", .dateTime),
        .member("allKeysVerifiedAt", "When all replicas were last found.", .dateTime),
        .member("knownAnswerTestPassedAt", "When it last passed a routine known-answer test.", .dateTime),
        .member("uncheckedResults", "Its master key results that no second HSM has confirmed."),
        .member("lastUncheckedAt", "When the last of those was reported.", .dateTime),
        .member(
            "state", "The state. Newer nodes may return other values.",
            .examples([
                "in service", "out of service", "unreachable", "credential error", "starting", "zeroized",
                "swapped", "receiving keys", "drained", "faulty", "failing", "removed", "unknown",
            ])),
        .member(
            "inService",
            "Whether the leader has it in service. Without a quorum, a node must also see it work."),
        .member("error", "Why it is not in service."),
        .member("nodes", "The nodes that are configured to open it."),
        .member("routes", "The nodes through which the responding node reaches it, shortest route first."),
        .member("missingKeys", "Usable master keys without a verified replica on the endpoint.", .minimum(0)),
        .member("profile", "The capability level: derives, encrypts, copies or keeps."),
        .member("abilities", "A description of the profile."),
        .member(
            "removalWarning", "How removing the endpoint changes the format of wrapped keys, if it does."),
    ]
}

extension EndpointObservation: DocumentedType {
    package static let schema: [SchemaNote] = [
        "An endpoint's health as seen by one node.",
        .member(
            "state", "The state on that node. Newer nodes may return other values.",
            .examples(["in service", "unreachable", "starting", "credential error", "unknown"])),
        .member("callError", "How the latest calls through this node have failed, if all of them have."),
        .member("latencyMicroseconds", "The duration of a recent call."),
    ]
}
