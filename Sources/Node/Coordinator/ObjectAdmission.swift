import ClusterModel
import OperationWire

// Checks on an application's request before it leaves the node. A command that the catalog rejects is still written to
// the log, so secrets have to be stopped here.

extension ObjectRequest {
    private typealias Number = ObjectNumbers

    /// The rejection of this request, or nil if it may go to the leader.
    /// - Parameter importers: The value of `importMasterKeys`.
    func rejection(for user: String?, importers: [String]?) -> ObjectOutcome? {
        switch self {
        case .keep(let key, object: _)
        where key.masterAlgorithm != nil && importers?.contains(where: { $0 == user }) == false:
            .refused(
                returnValue: ObjectOutcome.ReturnValue.actionProhibited,
                reason: "importMasterKeys in node.yaml does not name this application user")
        case .generate(let key), .keep(let key, object: _):
            Self.unenforceable(key.template, isPrivateKey: key.kind?.isPair == true)
                ?? Self.unenforceable(key.publicTemplate ?? [], isPrivateKey: false)
        case .create(let attributes):
            Self.unencrypted(attributes) ?? Self.unenforceable(attributes, isPrivateKey: false)
        case .change(_, let attributes):
            ApplicationObject.problem(ofChange: attributes).map {
                .refused(returnValue: $0.returnValue, reason: "invalid change: \($0.rawValue)")
            }
        case .destroy: nil
        }
    }

    private static func unencrypted(_ attributes: [ObjectAttribute]) -> ObjectOutcome? {
        if let problem = ApplicationObject.problem(attributes) {
            return .refused(returnValue: problem.returnValue, reason: "invalid template: \(problem.rawValue)")
        }
        guard attributes.number(Number.objectClass) == Number.dataClass,
            attributes.value(Number.isPrivate) == nil,
            attributes.value(Number.sealedValue) == nil || attributes.value(Number.value) != nil
        else { return nil }
        return .refused(
            returnValue: ObjectProblem.incomplete.returnValue,
            reason: "a data object without CKA_PRIVATE is private, which the application's provider does not "
                + "support; upgrade the provider, or set CKA_PRIVATE to false")
    }

    private static func unenforceable(_ template: [ObjectAttribute], isPrivateKey: Bool) -> ObjectOutcome? {
        let unsupported = template.first { attribute in
            switch attribute.type {
            case Number.nestedTemplates: true
            case Number.storedAlwaysAuthenticate: !isPrivateKey
            case Number.allowedMechanisms:
                !attribute.value.count.isMultiple(of: 8) || attribute.value.count > 8 * allowedMechanismLimit
            case Number.encrypt...Number.derive, Number.modifiable...Number.destroyable:
                attribute.value.count != 1
            default: false
            }
        }
        return unsupported.map {
            .refused(
                returnValue: ObjectProblem.inconsistent.returnValue,
                reason: "attribute 0x\(String($0.type, radix: 16)) cannot be enforced for this object")
        }
    }

    private static let allowedMechanismLimit = 512
}
