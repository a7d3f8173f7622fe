import ClusterConfiguration
import ClusterModel
import OperationWire

// Checks on an application's request before it leaves the node. A command that the catalog rejects is still written to
// the log, so secrets have to be stopped here.

extension ObjectRequest {

    /// The rejection of this request, or nil if it may go to the leader.
    func rejection(for caller: ApplicationCaller, _ configuration: NodeConfiguration) -> ObjectOutcome? {
        let ignored = configuration.keyProtection.ignoredAttributes
        return switch self {
        case .keep(let key, object: _)
        where key.masterAlgorithm != nil && caller.partition == Partition.defaultSlot
            && !configuration.mayImportMasterKeys(caller.user):
            .refused(
                returnValue: CKR.ACTION_PROHIBITED,
                reason: "importMasterKeys in node.yaml does not name this application user")
        case .generate(let key), .keep(let key, object: _):
            Self.unenforceable(key.template, isPrivateKey: key.kind?.isPair == true)
                ?? Self.unenforceable(key.publicTemplate ?? [], isPrivateKey: false)
                ?? Self.vendorDefined(key.template + (key.publicTemplate ?? []), except: ignored)
        case .create(let attributes):
            Self.unencrypted(attributes) ?? Self.unenforceable(attributes, isPrivateKey: false)
        case .change(_, let attributes):
            ApplicationObject.problem(ofChange: attributes).map {
                .refused(returnValue: $0.returnValue, reason: "invalid change: \($0.reason)")
            }
        case .destroy: nil
        }
    }

    private static func unencrypted(_ attributes: [ObjectAttribute]) -> ObjectOutcome? {
        if let problem = ApplicationObject.problem(attributes) {
            return .refused(returnValue: problem.returnValue, reason: "invalid template: \(problem.reason)")
        }
        guard attributes.number(CKA.CLASS) == CKO.DATA,
            attributes.value(CKA.PRIVATE) == nil,
            attributes.value(CKA.sealedValue) == nil || attributes.value(CKA.VALUE) != nil
        else { return nil }
        return .refused(
            returnValue: ObjectProblem.incomplete.returnValue,
            reason: "a data object without CKA_PRIVATE is private, which the application's provider does not "
                + "support; upgrade the provider, or set CKA_PRIVATE to false")
    }

    private static func unenforceable(_ template: [ObjectAttribute], isPrivateKey: Bool) -> ObjectOutcome? {
        let unsupported = template.first { attribute in
            switch attribute.type {
            case CKA.UNWRAP_TEMPLATE: (try? [ObjectAttribute](packed: attribute.value)) == nil
            case CKA.nestedTemplates, CKA.listedUnwrapTemplate: true
            // It is the private key, and the template goes into the log.
            case CKA.SEED: true
            case CKA.storedAlwaysAuthenticate: !isPrivateKey
            case CKA.ALLOWED_MECHANISMS:
                !attribute.value.count.isMultiple(of: 8) || attribute.value.count > 8 * allowedMechanismLimit
            case CKA.ENCRYPT...CKA.DERIVE, CKA.MODIFIABLE...CKA.DESTROYABLE:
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

    /// A vendor attribute may restrict the key, and it would not reach the HSMs.
    private static func vendorDefined(_ template: [ObjectAttribute], except ignored: [UInt64])
        -> ObjectOutcome?
    {
        let unknown = template.map(\.type).first { type in
            switch type {
            // NSS stores its own bookkeeping: CKA_NSS_* and CKA_NSS_DB.
            case ..<CKA.VENDOR_DEFINED, CKA.storedAlwaysAuthenticate, CKA.NSS.first...CKA.NSS.last,
                CKA.NSS.database:
                false
            default: !ignored.contains(type)
            }
        }
        return unknown.map {
            .refused(
                returnValue: ObjectProblem.inconsistent.returnValue,
                reason:
                    "vendor attribute 0x\(String($0, radix: 16)) cannot be enforced; if it is not a restriction, "
                    + "add it to keyProtection.ignoreAttributes in node.yaml")
        }
    }

    private static let allowedMechanismLimit = 512
}
