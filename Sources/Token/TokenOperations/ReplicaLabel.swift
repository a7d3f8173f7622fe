// A CMS that is connected directly to an HSM finds its master key by label and expects one object. A replica that is
// stored beside such an original therefore has an alias: `HSMCluster key MK 4099` for `CMS MK 4099`.

import ClusterModel
import PKCS11

enum ReplicaLabel {
    private static let aliasPrefix = ObjectLabel.prefix + "MK"

    static func alias(_ label: String) -> String {
        label.hasPrefix(KeyLabel.prefix) ? aliasPrefix + label.dropFirst(KeyLabel.prefix.count) : label
    }

    /// The label by which the cluster knows an object.
    static func original(_ label: String) -> String {
        label.hasPrefix(aliasPrefix) ? KeyLabel.prefix + label.dropFirst(aliasPrefix.count) : label
    }
}

extension TokenOperator {
    /// The label that a replica of a master key must have on this token.
    func replicaLabel(_ specification: KeySpecification) throws -> String {
        let template = Template {
            $0[.objectClass] = .secretKey
            $0[.token] = true
            $0[.label] = specification.label
        }
        let isTaken = try session.findObjects(matching: template, limit: ObjectLimits.duplicates).contains {
            object in
            let identity: [UInt8]
            do throws(PKCS11Error) {
                identity = ReplicaIdentifier.identity(of: try session.attribute(.id, of: object) ?? [])
            } catch {
                // Another node may be removing an object of an earlier attempt.
                guard error.isInvalidHandle || !error.isTransient else { throw error }
                return false
            }
            return identity != specification.identity && KeyIdentity(bytes: identity) == nil
        }
        return isTaken ? ReplicaLabel.alias(specification.label) : specification.label
    }
}
