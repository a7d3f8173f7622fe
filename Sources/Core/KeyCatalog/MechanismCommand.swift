import ClusterModel

// The log commands with which an administrator declares the parameter layouts of vendor mechanisms.

package enum MechanismCommand: Hashable, Sendable, Codable {
    /// Replaces any earlier declaration of the same number.
    case declare(VendorMechanism)
    case remove(type: UInt64)

    var description: CommandDescription {
        switch self {
        case .declare(let mechanism):
            .init(
                "mechanism.declare", version: 16, .recorded,
                .computed { catalog in
                    let former = VendorMechanism.definition(
                        of: mechanism.type, declared: catalog.declaredMechanisms)
                    return .approval(
                        .mechanisms, "Declare vendor mechanism \(mechanism.summary)",
                        context: former.map { "replaces \($0.summary)" } ?? "")
                }
            ) { _ in mechanism.summary }
        // A removal needs approval too, because it can bring back a built-in layout that the HSMs do not mean.
        case .remove(let type):
            .init(
                "mechanism.remove", version: 16, .recorded,
                .computed {
                    .approval(
                        .mechanisms,
                        "Remove the declaration of vendor mechanism \(VendorMechanism.text(of: type))",
                        context: $0.declaration(of: type)?.summary ?? "not declared")
                }
            ) { $0.declaration(of: type)?.summary ?? VendorMechanism.text(of: type) }
        }
    }
}

extension VendorMechanism {
    fileprivate var summary: String {
        "\(Self.text(of: type)) \(name.quoted), vendors \(vendors.map(\.quoted).joined(separator: "+")), "
            + "layout \(layout.quoted)"
    }
}

extension Catalog {
    mutating func apply(_ command: MechanismCommand, _ changes: inout [RowChange]) throws(CatalogRefusal) {
        switch command {
        case .declare(let mechanism):
            if let problem = mechanism.problem { throw .outOfBounds(problem) }
            guard declaration(of: mechanism.type) != nil || declaredMechanisms.count < VendorMechanism.limit
            else {
                throw .outOfBounds(
                    "at most \(VendorMechanism.limit) mechanisms can be declared; first remove one with "
                        + "'hsmcluster mechanisms remove'")
            }
            insert(mechanism)
            changes.append(Table.mechanisms.row(mechanism))
        case .remove(let type):
            let number = VendorMechanism.text(of: type)
            guard declaration(of: type) != nil else {
                throw .outOfBounds(
                    VendorMechanism.builtIn.contains { $0.type == type }
                        ? "\(number) is built in and cannot be removed; a declaration can replace it"
                        : "\(number) is not declared; see 'hsmcluster mechanisms list'")
            }
            declaredMechanisms.removeAll { $0.type == type }
            changes.append(Table.mechanisms.deletion(of: number))
        }
    }

    mutating func insert(_ mechanism: VendorMechanism) {
        declaredMechanisms = (declaredMechanisms.filter { $0.type != mechanism.type } + [mechanism])
            .sorted { $0.type < $1.type }
    }

    fileprivate func declaration(of type: UInt64) -> VendorMechanism? {
        declaredMechanisms.first { $0.type == type }
    }
}
