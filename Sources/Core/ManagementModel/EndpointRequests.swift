// Bodies of requests about the endpoints, as strict as the others (see CheckedBody.swift), and what a check of an
// endpoint found.

import ClusterModel

/// The body of POST /v1/endpoints.
package struct AddEndpoint: CheckedBody {
    /// The endpoint's name, new in the cluster.
    package var name: EndpointName
    private var module: String
    private var token: String
    @JSONMember<PINReference> private var pin: PINReference
    private var environment: [String: String]?
    private var weight: Int?
    private var priority: Int?
    private var sessions: Int?
    private var vendor: String?
    private var nodes: [NodeID]?
    private var site: String?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case name, module, token, pin, environment, weight, priority, sessions, vendor, nodes, site
    }

    /// Puts a request together. `validate` tells whether it is acceptable.
    package init(name: EndpointName, definition: EndpointDefinition) {
        self.name = name
        (module, token) = (definition.module, definition.token)
        pin = definition.pin
        environment = definition.environment.isEmpty ? nil : definition.environment
        (weight, priority, sessions) = (definition.weight, definition.priority, definition.sessions)
        (vendor, nodes, site) = (definition.vendor, definition.nodes, definition.site)
    }

    /// How every node opens it.
    package var definition: EndpointDefinition {
        EndpointDefinition(
            module: module, token: token, pin: pin, environment: environment ?? [:], weight: weight ?? 1,
            priority: priority ?? 0, sessions: sessions, vendor: vendor, nodes: nodes, site: site)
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

/// The body of POST /v1/endpoints/check: what would be added.
package struct TryEndpoint: CheckedBody {
    package var endpoint: AddEndpoint
    /// True when a PIN that the token has rejected was corrected since.
    package var pinCorrected: Bool
    /// Run all trials, including those that store a key, and report each one.
    package var qualify = false
    /// Also try these key types.
    package var keyTypes: [String]?

    package enum CodingKeys: String, CodingKey, CaseIterable { case pinCorrected, qualify, keyTypes }

    package init(endpoint: AddEndpoint, pinCorrected: Bool = false) {
        self.endpoint = endpoint
        self.pinCorrected = pinCorrected
    }

    package func validate() throws(ManagementError) {
        try endpoint.validate()
    }

    // The endpoint's members are in the same object, which a synthesized coder cannot express.

    package static var includedMembers: [String] { AddEndpoint.members }

    package init(from decoder: any Decoder) throws {
        endpoint = try AddEndpoint(from: decoder)
        let members = try decoder.container(keyedBy: CodingKeys.self)
        pinCorrected = try members.decodeIfPresent(Bool.self, forKey: .pinCorrected) ?? false
        qualify = try members.decodeIfPresent(Bool.self, forKey: .qualify) ?? false
        keyTypes = try members.decodeIfPresent([String].self, forKey: .keyTypes)
    }

    package func encode(to encoder: any Encoder) throws {
        try endpoint.encode(to: encoder)
        var members = encoder.container(keyedBy: CodingKeys.self)
        try members.encode(pinCorrected, forKey: .pinCorrected)
        if qualify { try members.encode(qualify, forKey: .qualify) }
        try members.encodeIfPresent(keyTypes, forKey: .keyTypes)
    }
}

/// The body of POST /v1/endpoints/NAME/remove.
package struct RemoveEndpoint: CheckedBody {
    /// True to remove it even though keys are left below their minimum of replicas.
    @JSONMember<Format.OrEmpty<Bool>> package var force: Bool

    package enum CodingKeys: String, CodingKey, CaseIterable { case force }

    package init(force: Bool = false) { self.force = force }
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
    package var keyTypes: [KeyTypeReport]?
    package var hsm: QualificationReport?
    /// Set while the trials are still running.
    package var progress: String?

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
        package static let knownAnswers: String = "known answers"
        package static let masterKeys: String = "master keys"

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
