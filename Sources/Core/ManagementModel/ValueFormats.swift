// How the value types of the cluster are written in request bodies, and the errors for values that cannot be read.

import ClusterModel

// MARK: - Keys

/// Also accepts the common names of AES and triple DES.
extension KeyAlgorithm: NameFormat {
    package static func parse(_ name: String) throws(ManagementError) -> Self {
        let aliases: [String: Self] = [
            "aes-128": .aes128, "aes-192": .aes192, "aes-256": .aes256, "2tdea": .desEDE2, "des2": .desEDE2,
            "2des": .desEDE2, "3tdea": .desEDE3, "des3": .desEDE3, "3des": .desEDE3,
        ]
        guard let algorithm = Self(rawValue: name.lowercased()) ?? aliases[name.lowercased()] else {
            throw ManagementError(
                .unknownAlgorithm, detail: "'\(name.quotable)' is not a known algorithm.",
                whatToDo: "Use \(allNames).")
        }
        return algorithm
    }

    /// The algorithms that the cluster generates.
    package enum Generated: NameFormat {
        package static func parse(_ name: String) throws(ManagementError) -> KeyAlgorithm {
            let known = KeyAlgorithm(rawValue: name.lowercased())
            guard let algorithm = known, algorithm.isGenerated else {
                let problem = known == nil ? "is not a known algorithm" : "can be imported but not generated"
                throw ManagementError(.unknownAlgorithm, detail: "'\(name.quotable)' \(problem).")
            }
            return algorithm
        }
    }
}

extension KeyUsage: MemberFormat {
    package static func parse(_ words: [String]) throws(ManagementError) -> Self { try Self(words: words) }
    package static func json(_ use: Self) -> [String]? { use.words }
}

extension KeyStoreKind: NameFormat, DefaultedFormat {
    package static let defaultValue = hsm

    package static func parse(_ name: String) throws(ManagementError) -> Self {
        guard let kind = Self(rawValue: name) else {
            throw .invalid("'\(name.quotable)' is not a kind of key store", "Use hsm or software.")
        }
        return kind
    }
}

extension ForeignWrapping: NameFormat {
    package static func parse(_ name: String) throws(ManagementError) -> Self {
        guard let wrapping = Self(rawValue: name) else {
            throw .invalid("'\(name.quotable)' is not a key wrapping method", "Use \(allNames).")
        }
        return wrapping
    }
}

extension SignatureMechanism: MemberFormat {
    package static func parse(_ name: String) throws(ManagementError) -> Self { try Self(named: name) }
    package static func json(_ mechanism: Self) -> String? { mechanism.name }
}

extension DiversificationMethod: NameFormat, DefaultedFormat {
    package static let defaultValue = sp800108CMAC
    package static func parse(_ name: String) throws(ManagementError) -> Self { try named(name, "method") }
}

extension KeyPurpose: NameFormat {
    package static func parse(_ name: String) throws(ManagementError) -> Self { try named(name, "purpose") }
}

extension DerivedKeyKind: NameFormat {
    package static func parse(_ name: String) throws(ManagementError) -> Self { try named(name, "key type") }
}

// MARK: - Cards

extension CardFamily: NameFormat {
    package static func parse(_ name: String) throws(ManagementError) -> Self {
        try named(name, "card family")
    }
}

extension CardKeyKind: NameFormat, DefaultedFormat {
    package static let defaultValue = tripleDES
    package static func parse(_ name: String) throws(ManagementError) -> Self { try named(name, "card key") }

    /// The key that a card has now, as opposed to the key that its type prescribes.
    package enum Current: NameFormat {
        package static func parse(_ name: String) throws(ManagementError) -> CardKeyKind {
            try named(name, "card key algorithm")
        }
    }
}

extension SerialForm: NameFormat, DefaultedFormat {
    package static let defaultValue = hex
    package static func parse(_ name: String) throws(ManagementError) -> Self {
        try named(name, "serial number format")
    }
}

extension CredentialStatus: MemberFormat {
    package static var absent: Self? { [] }
    package static func parse(_ words: [String]) throws(ManagementError) -> Self { try Self(words: words) }
    package static func json(_ status: Self) -> [String]? { status.words }
}

extension RegisterCredentials.Revision: NameFormat {
    package static func parse(_ name: String) throws(ManagementError) -> Self { try named(name, "revision") }
}

// MARK: - Access and infrastructure

extension AccessRole {
    /// At least one role. The result is sorted and has no duplicates.
    package enum List: MemberFormat {
        package static func parse(_ names: [String]) throws(ManagementError) -> [AccessRole] {
            try AccessLimits.roles(named: names)
        }
        package static func json(_ roles: [AccessRole]) -> [String]? { roles.map(\.rawValue) }
    }
}

extension ApprovalAction {
    package enum List: MemberFormat {
        package static func parse(_ names: [String]) throws(ManagementError) -> [ApprovalAction] {
            try names.map(AccessPolicy.action(named:))
        }
        package static func json(_ actions: [ApprovalAction]) -> [String]? { actions.map(\.rawValue) }
    }
}

extension ControlPlaneStatus.Engine: MemberFormat {
    package static func parse(_ name: String) throws(ManagementError) -> Self {
        guard let engine = Self(rawValue: name) else {
            throw .invalid("'to' is not a known engine", "Use etcd or builtin.")
        }
        return engine
    }
    package static func json(_ engine: Self) -> String? { engine.rawValue }
}

extension PINReference: MemberFormat {
    /// Has exactly one member.
    package struct Source: CheckedBody {
        var file: String?
        var environment: String?
        var credential: String?

        package enum CodingKeys: String, CodingKey, CaseIterable { case file, environment, credential }
    }

    package static func parse(_ source: Strict<Source>) throws(ManagementError) -> Self {
        switch (source.body.file, source.body.environment, source.body.credential) {
        case (let path?, nil, nil): return .file(path)
        case (nil, let name?, nil): return .environment(name)
        case (nil, nil, let name?): return .credential(name)
        default:
            throw .invalid(
                "exactly one PIN source is required",
                "Send one of file, environment and credential, such as {\"file\": \"/etc/hsmcluster/hsm-a.pin\"}."
            )
        }
    }

    package static func json(_ reference: Self) -> Strict<Source>? {
        switch reference {
        case .file(let path): Strict(Source(file: path))
        case .environment(let name): Strict(Source(environment: name))
        case .credential(let name): Strict(Source(credential: name))
        }
    }
}
