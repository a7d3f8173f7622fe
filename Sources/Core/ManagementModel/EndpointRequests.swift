// Bodies of requests about the endpoints, as strict as the others (see Requests.swift), and what a check of an
// endpoint found.

import ClusterModel

/// The body of POST /v1/endpoints.
package struct AddEndpoint: Hashable, Sendable {
    /// The endpoint's name, new in the cluster.
    package var name: EndpointName
    /// How every node opens it.
    package var definition: EndpointDefinition

    /// Puts a request together. `validate` tells whether it is acceptable.
    package init(name: EndpointName, definition: EndpointDefinition) {
        self.name = name
        self.definition = definition
    }

    /// Throws `invalid-request` when a value is out of bounds.
    package func validate() throws(ManagementError) {
        guard name.isAcceptable else {
            throw .invalid(
                "invalid endpoint name",
                "Use 1 to \(EndpointDefinitionLimits.nameBytes) lower-case letters, digits and '-', such as "
                    + "hsm-a.")
        }
        if let complaint = definition.complaint { throw .invalid(complaint.problem, complaint.whatToDo) }
    }
}

extension AddEndpoint: Codable {
    private enum Keys: String, CodingKey, CaseIterable {
        case name, module, token, pin, environment, weight, priority, sessions, vendor, nodes, site
    }

    /// Reads and validates the body.
    package init(from decoder: any Decoder) throws {
        try self.init(from: decoder, besides: [])
    }

    /// Reads it from an object that may have members of these names, too.
    fileprivate init(from decoder: any Decoder, besides others: [String]) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue) + others)
        let members = try decoder.container(keyedBy: Keys.self)
        name = EndpointName(try members.decode(String.self, forKey: .name))
        definition = EndpointDefinition(
            module: try members.decode(String.self, forKey: .module),
            token: try members.decode(String.self, forKey: .token),
            pin: try members.decode(PINBody.self, forKey: .pin).reference,
            environment: try members.decodeIfPresent([String: String].self, forKey: .environment) ?? [:],
            weight: try members.decodeIfPresent(Int.self, forKey: .weight) ?? 1,
            priority: try members.decodeIfPresent(Int.self, forKey: .priority) ?? 0,
            sessions: try members.decodeIfPresent(Int.self, forKey: .sessions),
            vendor: try members.decodeIfPresent(String.self, forKey: .vendor),
            nodes: try members.decodeIfPresent([NodeID].self, forKey: .nodes),
            site: try members.decodeIfPresent(String.self, forKey: .site))
        try validate()
    }

    /// Writes the body.
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(name.rawValue, forKey: .name)
        try members.encode(definition.module, forKey: .module)
        try members.encode(definition.token, forKey: .token)
        try members.encode(PINBody(reference: definition.pin), forKey: .pin)
        if !definition.environment.isEmpty {
            try members.encode(definition.environment, forKey: .environment)
        }
        try members.encode(definition.weight, forKey: .weight)
        try members.encode(definition.priority, forKey: .priority)
        try members.encodeIfPresent(definition.sessions, forKey: .sessions)
        try members.encodeIfPresent(definition.vendor, forKey: .vendor)
        try members.encodeIfPresent(definition.nodes, forKey: .nodes)
        try members.encodeIfPresent(definition.site, forKey: .site)
    }
}

/// The body of POST /v1/endpoints/check: what would be added.
package struct TryEndpoint: Hashable, Sendable {
    package var endpoint: AddEndpoint
    /// True when a PIN that the token has rejected was corrected since.
    package var pinCorrected: Bool
    /// Run all trials, including those that store a key, and report each one.
    package var qualify = false

    package init(endpoint: AddEndpoint, pinCorrected: Bool = false) {
        self.endpoint = endpoint
        self.pinCorrected = pinCorrected
    }
}

extension TryEndpoint: Codable {
    private enum Keys: String, CodingKey { case pinCorrected, qualify }

    /// Reads and validates the body.
    package init(from decoder: any Decoder) throws {
        endpoint = try AddEndpoint(
            from: decoder, besides: [Keys.pinCorrected.rawValue, Keys.qualify.rawValue])
        qualify =
            try decoder.container(keyedBy: Keys.self).decodeIfPresent(Bool.self, forKey: .qualify) ?? false
        pinCorrected =
            try decoder.container(keyedBy: Keys.self).decodeIfPresent(Bool.self, forKey: .pinCorrected)
            ?? false
    }

    /// Writes the body.
    package func encode(to encoder: any Encoder) throws {
        try endpoint.encode(to: encoder)
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(pinCorrected, forKey: .pinCorrected)
        if qualify { try members.encode(qualify, forKey: .qualify) }
    }
}

/// Where the PIN is, as JSON: an object with exactly one member.
private struct PINBody: Codable {
    var reference: PINReference

    private enum Keys: String, CodingKey, CaseIterable { case file, environment, credential }

    init(reference: PINReference) { self.reference = reference }

    init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue))
        let members = try decoder.container(keyedBy: Keys.self)
        let file = try members.decodeIfPresent(String.self, forKey: .file)
        let environment = try members.decodeIfPresent(String.self, forKey: .environment)
        let credential = try members.decodeIfPresent(String.self, forKey: .credential)
        switch (file, environment, credential) {
        case (let path?, nil, nil): reference = .file(path)
        case (nil, let name?, nil): reference = .environment(name)
        case (nil, nil, let name?): reference = .credential(name)
        default:
            throw ManagementError.invalid(
                "exactly one PIN source is required",
                "Send one of file, environment and credential, such as {\"file\": \"/etc/hsmcluster/hsm-a.pin\"}."
            )
        }
    }

    func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        switch reference {
        case .file(let path): try members.encode(path, forKey: .file)
        case .environment(let name): try members.encode(name, forKey: .environment)
        case .credential(let name): try members.encode(name, forKey: .credential)
        }
    }
}

/// The body of POST /v1/endpoints/NAME/remove.
package struct RemoveEndpoint: Hashable, Sendable {
    /// True to remove it even though keys are left below their minimum of replicas.
    package var force: Bool

    package init(force: Bool = false) { self.force = force }
}

extension RemoveEndpoint: Codable {
    private enum Keys: String, CodingKey, CaseIterable { case force }

    /// Reads the body.
    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue))
        force =
            try decoder.container(keyedBy: Keys.self).decodeIfPresent(Bool.self, forKey: .force) ?? false
    }

    /// Writes the body.
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(force, forKey: .force)
    }
}

/// What one node found when it checked an endpoint.
package struct EndpointCheck: Hashable, Sendable, Codable {
    package var endpoint: EndpointName
    /// The node that checked.
    package var node: NodeID
    /// True when nothing failed.
    package var passed: Bool
    /// The steps, in the order in which they were taken.
    package var steps: [Step]
    /// The usable master keys, by label number; absent when it did not come to that.
    package var masterKeys: [Key]?
    /// What the endpoint will do for keys, when it was only tried out: `derives`, `encrypts`, `copies` or `keeps`.
    package var profile: String?
    /// What the trials found.
    package var restrictions: [String]?
    package var latencyMicroseconds: Int64?

    /// Puts a check together; it passed when no step and no key failed.
    package init(endpoint: EndpointName, node: NodeID, steps: [Step], masterKeys: [Key]? = nil) {
        self.endpoint = endpoint
        self.node = node
        self.steps = steps
        self.masterKeys = masterKeys
        passed =
            !steps.contains { $0.outcome == .failed }
            && !(masterKeys ?? []).contains { $0.outcome == .missing || $0.outcome == .different }
    }

    /// One step of a check.
    package struct Step: Hashable, Sendable, Codable {
        /// What was looked at: `module`, `token`, `login`, `mechanisms`, `transport key` or `master keys`.
        package var name: String
        /// How it ended.
        package var outcome: StepOutcome
        /// What was found, one sentence.
        package var detail: String
        /// What to do, when it failed.
        package var whatToDo: String?

        package init(_ name: String, _ outcome: StepOutcome, detail: String, whatToDo: String? = nil) {
            self.name = name
            self.outcome = outcome
            self.detail = detail
            self.whatToDo = whatToDo
        }
    }

    /// How a step ended. Open, as all words are.
    package struct StepOutcome: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
        /// The word in JSON.
        package var rawValue: String
        /// Wraps a word.
        package init(rawValue: String) { self.rawValue = rawValue }
        /// As it should be.
        package static let passed = StepOutcome(rawValue: "passed")
        /// Not as it should be.
        package static let failed = StepOutcome(rawValue: "failed")
        /// The HSM rejects something, which limits the cluster but does not fail the check.
        package static let restricted = StepOutcome(rawValue: "restricted")
        /// Not looked at, because a step before it failed.
        package static let skipped = StepOutcome(rawValue: "not checked")
        package var description: String { rawValue }
    }

    /// One master key on the endpoint.
    package struct Key: Hashable, Sendable, Codable {
        package var label: String
        /// What was found.
        package var outcome: KeyOutcome
        /// More about it, where there is more.
        package var detail: String?

        package init(label: String, outcome: KeyOutcome, detail: String? = nil) {
            self.label = label
            self.outcome = outcome
            self.detail = detail
        }
    }

    /// What was found of a master key. Open, as all words are.
    package struct KeyOutcome: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
        /// The word in JSON.
        package var rawValue: String
        /// Wraps a word.
        package init(rawValue: String) { self.rawValue = rawValue }
        /// It is there, and gave the check value and the probe that it was generated with.
        package static let verified = KeyOutcome(rawValue: "verified")
        /// It is not there, though it should be.
        package static let missing = KeyOutcome(rawValue: "missing")
        /// Something else stands in its place.
        package static let different = KeyOutcome(rawValue: "different")
        /// The cluster has not copied it there yet.
        package static let toCome = KeyOutcome(rawValue: "to be copied")
        /// It could not be asked.
        package static let unknown = KeyOutcome(rawValue: "not checked")
        package var description: String { rawValue }
    }
}
