import ClusterModel

// The parameters of requests as approvers and auditors read them.

extension String {
    /// In quotes, with quotes and invisible characters escaped, so that a requester's text cannot pose as a parameter.
    package var quoted: String {
        let parts = unicodeScalars.map { scalar in
            switch scalar.value {
            case 0..<0x20, 0x27, 0x5C, 0x7F...0x9F, 0x200B...0x200F, 0x2028...0x202E, 0x2060...0x2069:
                scalar.escaped(asASCII: true)
            default: String(scalar)
            }
        }
        return "'\(parts.joined())'"
    }
}

extension Array where Element: RawRepresentable<String> {
    var text: String { map(\.rawValue).joined(separator: ", ") }
}

extension [ApprovalAction] {
    func policyText(required: Int?) -> String {
        (isEmpty ? "turn dual control off" : "require approval for \(text)")
            + (required.map { "; approvals per request: \($0)" } ?? "")
    }
}

extension KeyUsage {
    var text: String { "uses " + words.joined(separator: "+") }
}

extension KeyIntent {
    var summary: String {
        let kind = isFactoryKey == true ? "a supplier's factory key" : "a master key"
        let parts = [
            kind + (label.map { " \($0.quoted)" } ?? ""), "\(algorithm)", usage.text,
            keyStore.map { "key store \($0.quoted)" },
        ]
        return (parts + parameters.value.details).compactMap(\.self).joined(separator: ", ")
    }
}

extension KeyStoreOrder {
    var summary: String {
        "\(name.quoted), \(software == nil ? "on the HSMs, minimum replicas \(minimumReplicas)" : "software"), "
            + "default \((usage ?? .derive).text)"
    }
}

extension EndpointDefinition {
    var summary: String {
        let source =
            switch pin {
            case .file(let path): "file \(path.quoted)"
            case .environment(let name): "variable \(name)"
            case .credential(let name): "credential \(name)"
            }
        var parts = ["token \(token.quoted)", "module \(module.quoted)", "PIN \(source)"]
        parts += environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value.quoted)" }
        parts.append(nodes.map { "nodes " + $0.map(\.description).joined(separator: "+") } ?? "all nodes")
        if let site { parts.append("site \(site)") }
        if let vendor { parts.append("vendor \(vendor.quoted)") }
        if let sessions { parts.append("\(sessions) sessions") }
        return (parts + ["weight \(weight)", "priority \(priority)"]).joined(separator: ", ")
    }
}

extension AccountToken {
    var summary: String {
        let seconds = expiresAt &- createdAt
        let units: [(size: Int64, name: String)] = [(86_400, "day"), (3_600, "hour"), (60, "minute")]
        let unit = units.first { seconds.isMultiple(of: $0.size) } ?? (size: 1, name: "second")
        return "\(id), valid for \(seconds / unit.size) \(unit.name)\(seconds == unit.size ? "" : "s")"
            + (comment.isEmpty ? "" : ", comment \(comment.quoted)")
    }
}

extension [ObjectAttribute] {
    fileprivate var name: String {
        let label = String(decoding: value(CKA.LABEL) ?? [], as: UTF8.self).quoted
        return label + (value(CKA.ID).flatMap { $0.isEmpty ? nil : ", CKA_ID \(Hex.encode($0))" } ?? "")
    }

    fileprivate var className: String {
        switch number(CKA.CLASS) {
        case CKO.DATA: "data object"
        case CKO.CERTIFICATE: "certificate"
        case CKO.PUBLIC_KEY: "public key"
        default: "object"
        }
    }
}

extension ApplicationKey {
    var summary: String {
        "\(kind.map { "\($0) " } ?? "")key \(template.name), \(KeyUsage(permittedBy: template).text)"
    }
}

extension Catalog {
    /// The class, label and CKA_ID of an application's object.
    func objectName(_ number: UInt64) -> String {
        if let attributes = objects[number]?.attributes {
            return "\(attributes.className) \(attributes.name)"
        }
        guard let (key, isPublicHalf) = shownKey(number), let application = key.application else {
            return "unknown object"
        }
        return isPublicHalf ? "public key \((application.publicTemplate ?? []).name)" : application.summary
    }

    /// The partition of an object, whether a new key will be exportable there, and what it is a copy of.
    func placement(_ key: ApplicationKey?, _ order: ObjectOrder) -> String {
        guard let slot = order.owner?.partition else { return "" }
        let isExportable =
            partitions[slot]?.allowsExport == true && key?.template.flag(CKA.EXTRACTABLE) == true
        return (isExportable ? ", exportable" : "") + ", partition \(partitions.name(of: slot))"
            + suffix(for: key?.origin)
    }

    func subject(ofCreating attributes: [ObjectAttribute], _ order: ObjectOrder) -> String {
        "\(attributes.className) \(attributes.name)" + placement(nil, order)
    }

    func subject(ofChanging number: UInt64, _ attributes: [ObjectAttribute]) -> String {
        let changes = attributes.map { attribute in
            switch attribute.type {
            case CKA.LABEL:
                "label to \(String(decoding: attribute.value, as: UTF8.self).quoted)"
            case CKA.ID: "CKA_ID to \(Hex.encode(attribute.value))"
            // The uses. Other values may be confidential.
            case CKA.SENSITIVE...CKA.DERIVE, CKA.EXTRACTABLE:
                "\(CKA.name(of: attribute.type) ?? "") to \(attribute.value != [0])"
            default: "attribute 0x\(String(attribute.type, radix: 16))"
            }
        }
        return "\(number), \(objectName(number)): sets \(changes.joined(separator: ", "))"
    }
}
