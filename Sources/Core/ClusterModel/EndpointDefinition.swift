// How an endpoint is opened, as far as it is the same on every node: the module, the token, and where the PIN is
// found. It is agreed on when an operator adds an endpoint to a running cluster, and so it must never hold the PIN
// itself: it goes through the log, onto every disk and into backups.

/// Where a node finds the PIN of an endpoint. Never the PIN itself.
package enum PINReference: Hashable, Sendable, Codable {
    /// The first line of this file: an absolute path, the same on every node.
    case file(String)
    /// The value of this environment variable of the node.
    case environment(String)
    /// This systemd credential (LoadCredential=).
    case credential(String)
}

/// How the nodes open an endpoint that was added at run time.
package struct EndpointDefinition: Hashable, Sendable, Codable {
    /// The PKCS#11 module: an absolute path, the same on every node.
    package var module: String
    /// The token selector: a PKCS#11 URI (RFC 7512) without a PIN.
    package var token: String
    /// Where to find the PIN.
    package var pin: PINReference
    /// Environment variables of the endpoint's token hosts.
    package var environment: [String: String]
    /// The share of work relative to other endpoints of the same priority, 1 to 1000.
    package var weight: Int
    /// Lower is used first, 0 to 127.
    package var priority: Int
    /// How many sessions a node's token host works with; nil for the default.
    package var sessions: Int?
    /// The vendor preset that it was made with, such as `softhsm`; nil when there was none.
    package var vendor: String?
    /// The nodes that open it; nil for every node except witnesses.
    package var nodes: [NodeID]?
    /// Where the HSM is; nil for the site that its nodes have in common.
    package var site: String?

    /// Puts a definition together; `complaint` tells whether it is acceptable.
    package init(
        module: String, token: String, pin: PINReference, environment: [String: String] = [:],
        weight: Int = 1, priority: Int = 0, sessions: Int? = nil, vendor: String? = nil,
        nodes: [NodeID]? = nil, site: String? = nil
    ) {
        self.nodes = nodes
        self.site = site
        self.module = module
        self.token = token
        self.pin = pin
        self.environment = environment
        self.weight = weight
        self.priority = priority
        self.sessions = sessions
        self.vendor = vendor
    }

    /// True when both open the same token in the same way, whatever their shares of work are.
    package func opensTheSame(as other: EndpointDefinition) -> Bool {
        // On different machines, one module and URI can name different attached HSMs.
        // Enrolment compares serial numbers.
        if let nodes, let others = other.nodes, !nodes.contains(where: { others.contains($0) }) {
            return false
        }
        return hasSameSelector(as: other)
    }

    /// True when module, token URI and environment are equal, on whichever nodes they are used.
    package func hasSameSelector(as other: EndpointDefinition) -> Bool {
        module == other.module && token == other.token && environment == other.environment
    }
}

/// Bounds on what a definition may hold.
package enum EndpointDefinitionLimits {
    /// The longest name of an endpoint, in bytes.
    package static let nameBytes = 32
    /// The longest path, URI, variable or value, in bytes.
    package static let textBytes = 1_024
    /// The most environment variables.
    package static let variables = 16
    /// What a weight may be.
    package static let weights = 1...1_000
    /// What a priority may be.
    package static let priorities = 0...127
    /// How many sessions one token host may work with.
    package static let sessions = 1...64
    /// How many nodes an endpoint may be limited to.
    package static let nodes = 1...64
}

/// The rule for names of sites.
package enum SiteName {
    /// The rule as advice in an error.
    package static let advice = "Use 1 to 32 lower-case letters, digits and '-', such as dc-1."

    /// Whether a site may have this name.
    package static func isValid(_ name: String) -> Bool { EndpointName(name).isAcceptable }
}

/// What is wrong with a definition, in the words of whoever wrote it.
package struct DefinitionComplaint: Error, Hashable, Sendable {
    /// What is wrong.
    package var problem: String
    /// What to write instead.
    package var whatToDo: String
}

extension EndpointName {
    /// True for 1 to 32 lower-case letters, digits and `-`.
    package var isAcceptable: Bool {
        (1...EndpointDefinitionLimits.nameBytes).contains(rawValue.utf8.count)
            && rawValue.utf8.allSatisfy { byte in
                (0x61...0x7A).contains(byte) || (0x30...0x39).contains(byte) || byte == UInt8(ascii: "-")
            }
    }
}

extension EndpointDefinition {
    /// What is wrong with it, or nil. Repeats no value, which could be a secret in the wrong place.
    package var complaint: DefinitionComplaint? {
        pathComplaint(module, "module") ?? tokenComplaint ?? pinComplaint ?? environmentComplaint
            ?? numberComplaint ?? placementComplaint
    }

    private var placementComplaint: DefinitionComplaint? {
        if let site, !SiteName.isValid(site) {
            return DefinitionComplaint(problem: "the site name is not valid", whatToDo: SiteName.advice)
        }
        guard let nodes else { return nil }
        guard EndpointDefinitionLimits.nodes.contains(nodes.count), Set(nodes).count == nodes.count,
            !nodes.contains(NodeID(0))
        else {
            return DefinitionComplaint(
                problem: "the list of nodes is not valid",
                whatToDo: "List each node that reaches the HSM once, or omit the list to use all nodes.")
        }
        return nil
    }

    private func pathComplaint(_ path: String, _ what: String) -> DefinitionComplaint? {
        guard path.hasPrefix("/"), isText(path) else {
            return DefinitionComplaint(
                problem: "the path of the \(what) is not absolute",
                whatToDo: "Use an absolute path of at most \(EndpointDefinitionLimits.textBytes) bytes. It "
                    + "must be the same on every node.")
        }
        return nil
    }

    private var tokenComplaint: DefinitionComplaint? {
        let scheme = "pkcs11:"
        guard token.hasPrefix(scheme), token.utf8.count > scheme.utf8.count, isText(token),
            token.utf8.allSatisfy({ (0x21...0x7E).contains($0) })
        else {
            return DefinitionComplaint(
                problem: "the token is not a PKCS#11 URI",
                whatToDo:
                    "Use a URI such as pkcs11:token=hsm-a, and percent-encode special characters (RFC 7512).")
        }
        for attribute in token.dropFirst(scheme.count).split(whereSeparator: { ";?&".contains($0) }) {
            let name = attribute.prefix { $0 != "=" }
            if ["pin-value", "pin-source"].contains(name) {
                return DefinitionComplaint(
                    problem: "the token URI contains a PIN or PIN source",
                    whatToDo:
                        "Remove that attribute and specify a PIN file, variable or credential. If "
                        + "the URI contained the PIN, change the PIN.")
            }
            if ["module-name", "module-path"].contains(name) {
                return DefinitionComplaint(
                    problem: "the token URI specifies a module",
                    whatToDo: "Remove that attribute and specify the module separately.")
            }
        }
        return nil
    }

    private var pinComplaint: DefinitionComplaint? {
        switch pin {
        case .file(let path): return pathComplaint(path, "PIN file")
        case .environment(let name):
            guard !Self.isVariableName(name) else { return nil }
            return DefinitionComplaint(
                problem: "the name of the PIN's environment variable is invalid",
                whatToDo: "Use a name such as HSM_A_PIN, not the PIN itself.")
        case .credential(let name):
            let isName = name.utf8.allSatisfy(NameAlphabet.contains)
            guard !isName || name.isEmpty || name.hasPrefix(".") || !isText(name) else { return nil }
            return DefinitionComplaint(
                problem: "the name of the PIN's systemd credential is invalid",
                whatToDo: "Use the credential's name, such as hsm-a.pin.")
        }
    }

    private var environmentComplaint: DefinitionComplaint? {
        // What the dynamic loader reads would load other code than the module (ld.so(8)).
        let isForLoader = environment.keys.contains { $0.hasPrefix("LD_") || $0 == "GLIBC_TUNABLES" }
        guard !isForLoader else {
            return DefinitionComplaint(
                problem: "the environment contains a dynamic loader variable",
                whatToDo: "Remove it. If the module requires it, define the endpoint in node.yaml.")
        }
        let areAcceptable = environment.allSatisfy { name, value in
            Self.isVariableName(name) && value.utf8.count <= EndpointDefinitionLimits.textBytes
                && !value.utf8.contains(0)
        }
        guard environment.count <= EndpointDefinitionLimits.variables, areAcceptable else {
            return DefinitionComplaint(
                problem: "the environment is invalid",
                whatToDo: "Use at most \(EndpointDefinitionLimits.variables) variables, with names such as "
                    + "SOFTHSM2_CONF and values of at most \(EndpointDefinitionLimits.textBytes) bytes.")
        }
        return nil
    }

    private var numberComplaint: DefinitionComplaint? {
        let numbers = [
            ("weight", weight, EndpointDefinitionLimits.weights),
            ("priority", priority, EndpointDefinitionLimits.priorities),
            ("number of sessions", sessions ?? 1, EndpointDefinitionLimits.sessions),
        ]
        for (what, number, range) in numbers where !range.contains(number) {
            return DefinitionComplaint(
                problem: "the \(what) is out of range",
                whatToDo: "Use a number from \(range.lowerBound) to \(range.upperBound).")
        }
        guard isText(vendor ?? "-") else {
            return DefinitionComplaint(
                problem: "the vendor name is invalid", whatToDo: "Omit it.")
        }
        return nil
    }

    private func isText(_ text: String) -> Bool {
        (1...EndpointDefinitionLimits.textBytes).contains(text.utf8.count)
            && text.unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value != 0x7F }
    }

    /// Whether an environment variable may have this name.
    package static func isVariableName(_ name: String) -> Bool {
        guard name.utf8.count <= EndpointDefinitionLimits.textBytes, let first = name.utf8.first else {
            return false
        }
        return !(0x30...0x39).contains(first)
            && name.utf8.allSatisfy {
                NameAlphabet.contains($0) && $0 != UInt8(ascii: ".") && $0 != UInt8(ascii: "-")
            }
    }
}
