// What trials have shown about one key variant on one HSM. The trials use only the cluster's own keys and input, so no
// client can influence the results. docs/design/capabilities.md describes the design.

/// Something that an HSM may be able to do with a key.
package enum Capability: Hashable, Sendable, Codable {
    /// Generate the key and compute its proof.
    case generate
    /// Unwrap a replica and compute its proof.
    case `import`
    /// Wrap the key for another HSM or for a backup.
    case export
    case use(MechanismUse)
}

/// A mechanism as a call uses it.
package struct MechanismUse: Hashable, Sendable, Codable {
    /// The CKM_ number.
    package var mechanism: UInt64
    /// The CKF_ flag of the function, such as CKF_SIGN.
    package var function: UInt64
    /// The CKM_ number of the hash in the parameter of CKM_RSA_PKCS_OAEP or CKM_RSA_PKCS_PSS.
    package var hash: UInt64?

    package init(_ mechanism: UInt64, _ function: UInt64, hash: UInt64? = nil) {
        self.mechanism = mechanism
        self.function = function
        self.hash = hash
    }

    /// False if no HSM is expected to allow it with such a key. The key type of a vendor's mechanism is unknown.
    package func suits(secretKey variant: KeyVariant) -> Bool {
        guard variant.kind?.isPair == false else { return false }
        guard let row = MechanismTable.row(mechanism) else { return true }
        let functions: UInt64 =
            switch row.family.properties.functions {
            case .mac: CKF.SIGN | CKF.VERIFY
            case .encryption: CKF.ENCRYPT | CKF.DECRYPT | CKF.WRAP | CKF.UNWRAP
            case .derivation: CKF.DERIVE
            default: 0
            }
        return functions & function != 0 && row.keys.allows(variant.keyType)
    }
}

/// The entry for one key variant in an HSM's capability record.
package struct KeyCapabilities: Hashable, Sendable, Codable {
    package struct Refusal: Hashable, Sendable, Codable {
        package var capability: Capability
        /// The failing call and its return value.
        package var reason: String

        package init(_ capability: Capability, reason: String) {
            self.capability = capability
            self.reason = reason
        }
    }

    /// The command version from which nodes store these entries.
    package static let version: UInt64 = 19

    package var variant: KeyVariant
    package var refusals: [Refusal] = []
    /// `TokenDescription.revision` at the time of the trials.
    package var revision: String?
    /// Set if a refusal rests on an error that a faulty HSM also returns.
    package var isDoubtful: Bool?
    /// Set if no trial has covered the uses, so that the lack of refusals says nothing about them.
    package var hasUntriedUses: Bool?
    /// Measured with the default master key, which is tried on every HSM.
    package var defaults: TemplateDefaults?
    /// Measured with `defaults`.
    package var parity: ParityConvention?

    package init(_ variant: KeyVariant) { self.variant = variant }
}

/// Asks a token host to try one key variant.
package struct KeyTrialRequest: Hashable, Sendable, Codable {
    package enum Scope: Hashable, Sendable, Codable {
        /// Generation, import and export, each with its proof.
        case replication
        /// Also the mechanisms that the HSM lists for such keys.
        case uses
        /// Also everything else that the cluster does with such keys. Only reports need this.
        case all
        /// No key is tried. Removes what crashed trials have left, and names the call that has crashed.
        case cleanup
    }

    package var variant: KeyVariant
    package var scope: Scope
    package var usesTokenObjects: Bool
    /// The HSM's recorded profile, which decides, as in service, whether generated keys are extractable.
    package var profile: EndpointProfile
    /// If set, the trial generates no key. It reports these results for replication, and tries the uses with an
    /// imported key.
    package var replication: KeyCapabilities?
    /// Uses to try besides the usual ones. They include the recorded refusals, because the result replaces those.
    package var uses: [MechanismUse]?

    package init(_ variant: KeyVariant, scope: Scope, usesTokenObjects: Bool, profile: EndpointProfile) {
        self.variant = variant
        self.scope = scope
        self.usesTokenObjects = usesTokenObjects
        self.profile = profile
        self.profile.keys = nil
        uses = profile.keys?.entry(for: variant)?.refusedUses
    }
}
