import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// What the status says about the uses that HSMs with a key refuse. The cluster does not know whether applications
// need them, so they qualify an answer without changing its state, and raise no alert.

struct RefusedUseReport {
    /// The keys of one variant that have the same HSMs.
    struct Keys: Hashable {
        var variant: KeyVariant
        var group: ServiceModel.KeyGroup
        var isDerived: Bool = false

        var name: String {
            isDerived
                ? "derived \(variant.name) keys"
                : "\(variant.name) keys" + (variant.isMasterKey ? " or derived keys of their type" : "")
        }
        /// Master keys and card keys come first, because the answers name only one limit.
        var rank: Int { variant.isMasterKey ? 0 : isDerived ? 1 : 2 }
        var areCompared: Bool { variant.isMasterKey || isDerived }

        var withDerivedKeys: [Keys] {
            variant.withDerivedKeys.map { Keys(variant: $0, group: group, isDerived: $0 != variant) }
        }
    }

    /// The uses of such keys that the same HSMs refuse.
    private struct Limit {
        var keys: Keys
        var refusing: [EndpointName]
        var capable: [EndpointName]
        /// Those of the capable HSMs that only list the mechanisms.
        var untried: [EndpointName]
        var uses: [MechanismUse]

        var calls: String {
            let names: [String] = uses.prefix(RefusedUseReport.namedUses).map(\.reportName)
            let rest: Int = uses.count - names.count
            return "calls with \(keys.name) that " + names.listed(with: "or")
                + (rest > 0 ? " (and \(rest) more)" : "")
        }
    }

    private static let namedUses: Int = 3
    private static let paddedCalls: String = "calls with CKM_AES_KEY_WRAP_PAD"
    private var limits: [Limit] = []
    private let padding: KeyWrapPaddingSplit
    private let keysWithOtherPadding: [ManagedKey]
    /// The HSMs with the cluster's padding that wrap no keys, and so serve only C_UnwrapKey.
    private let unwrapOnly: [EndpointName]

    /// - Parameter keys: Called only if an HSM has refused a use or does not derive.
    init(_ node: Node, keys: () -> Set<Keys>) {
        padding = node.catalog.keyWrapPaddingSplit(
            of: node.catalog.presentEndpoints.filter { node.catalog.endpoints[$0]?.isEnrolled == true }
        ) { node.mechanisms(of: $0) }
        keysWithOtherPadding = node.catalog.wrappingKeys(outside: padding)
        unwrapOnly = padding.serving.filter { node.catalog.profile(of: $0).has(.noExport) }
        let records: [(name: EndpointName, entries: [KeyCapabilities])] = node.catalog.presentEndpoints.map {
            ($0, node.catalog.profile(of: $0).keys ?? [])
        }
        let profiles: [EndpointProfile] = records.map { node.catalog.profile(of: $0.name) }
        let onlySomeDerive: Bool =
            profiles.contains { $0.has(.noDerive) } && profiles.contains { $0.level == .derives }
        guard onlySomeDerive || records.contains(where: { $0.entries.contains { !$0.refusedUses.isEmpty } })
        else { return }
        for keys in Set(keys().flatMap(\.withDerivedKeys)) {
            var refusing: [MechanismUse: [EndpointName]] = [:]
            for (name, entries) in records where keys.group.holders.contains(name) {
                var refused: Set<MechanismUse> = Set(entries.entry(for: keys.variant)?.refusedUses ?? [])
                if onlySomeDerive, let use = Self.unlistedDerivation(from: keys.variant, on: name, node) {
                    refused.insert(use)
                }
                for use in refused { refusing[use, default: []].append(name) }
            }
            for (use, refusing) in refusing.sorted(by: { $0.key.reportName < $1.key.reportName }) {
                let capable: [EndpointName] = keys.group.holders.filter { name in
                    !refusing.contains(name)
                        && node.knownMechanisms(of: name)?.contains { $0.type == use.mechanism } != false
                }
                let untried: [EndpointName] = capable.filter {
                    node.catalog.profile(of: $0).hasUntriedUses(of: keys.variant)
                }
                add(Limit(keys: keys, refusing: refusing, capable: capable, untried: untried, uses: [use]))
            }
        }
        limits.sort { ($0.keys.rank, $0.calls) < ($1.keys.rank, $1.calls) }
    }

    /// The trials of uses cover only listed mechanisms, but a CMS needs this one, and the profile has measured it.
    private static func unlistedDerivation(from variant: KeyVariant, on name: EndpointName, _ node: Node)
        -> MechanismUse?
    {
        let mechanism: UInt64 = variant.kind == .aes ? CKM.AES_ECB_ENCRYPT_DATA : CKM.DES3_ECB_ENCRYPT_DATA
        guard variant.isMasterKey, node.catalog.profile(of: name).has(.noDerive),
            node.mechanisms(of: name)?.contains(where: { $0.type == mechanism }) == false
        else { return nil }
        return MechanismUse(mechanism, CKF.DERIVE)
    }

    private mutating func add(_ limit: Limit) {
        let same: Int? = limits.firstIndex {
            $0.keys == limit.keys && $0.refusing == limit.refusing && $0.capable == limit.capable
        }
        if let same { limits[same].uses += limit.uses } else { limits.append(limit) }
    }

    func addConditions(to list: inout ConditionList, _ naming: KeyNaming) {
        for limit in limits {
            let (refusing, capable): (String, String) = (limit.refusing.listed(), limit.capable.listed())
            var effect: String = "they depend on \(capable)"
            if limit.capable.isEmpty {
                effect = "they fail, because no other HSM with these keys lists the mechanism"
            } else if limit.capable.count < limit.keys.group.needed {
                effect = "they fail, because resultChecks.masterKeys requires a second HSM"
            } else {
                if limit.capable.count == 1, limit.keys.areCompared {
                    effect += ", and no second HSM can check their results"
                }
                if !limit.untried.isEmpty {
                    effect += "; no trial on \(limit.untried.listed()) has covered them"
                }
            }
            if limits.contains(where: { $0.keys.name == limit.keys.name && $0.keys.group != limit.keys.group }
            ) {
                effect += " (for the keys on \(limit.keys.group.holders.listed()))"
            }
            list.add(
                .usesRefused, .info,
                cause: "in the latest trial, \(refusing) refused \(limit.calls); \(effect)",
                remedy: "if applications need them, add an HSM, or allow them on \(refusing) and run "
                    + "'hsmcluster endpoints qualify \(limit.refusing[0])'",
                affected: limit.refusing.map(AffectedItem.endpoint))
        }
        guard !padding.others.isEmpty else { return }
        list.add(
            .usesRefused, .info,
            cause: "\(Self.paddedCalls) depend on \(padding.serving.listed()), because "
                + "\(padding.others.listed()) may pad keys differently",
            remedy: "use CKM_AES_KEY_WRAP_KWP; removing the HSMs that serve these calls changes their format",
            affected: padding.others.map(AffectedItem.endpoint))
        guard !keysWithOtherPadding.isEmpty else { return }
        list.add(
            .usesRefused, .info,
            cause:
                "\(Self.paddedCalls) that wrap under \(naming.summary(keysWithOtherPadding)) may give another "
                + "format than usual, because \(padding.serving.listed()) cannot get a replica",
            remedy:
                "use CKM_AES_KEY_WRAP_KWP, or check that the recipients of wrapped keys accept this padding",
            affected: naming.items(keysWithOtherPadding))
    }

    /// Names the calls that fail although their keys can be used, and those that the loss of one HSM would stop.
    func qualify(
        _ use: inout AvailabilityAnswer, _ nextFailure: inout AvailabilityAnswer, usable: [EndpointName]
    ) {
        var (failing, atRisk): ([String], [String]) = ([], [])
        // Every HSM refuses some mechanisms for application keys, so that alone does not qualify an answer.
        for limit in limits where !limit.capable.isEmpty || limit.keys.areCompared {
            let (working, needed): ([EndpointName], Int) = (
                limit.capable.filter(usable.contains), limit.keys.group.needed
            )
            let holders: Int = limit.keys.group.holders.count(where: usable.contains)
            if working.count < needed, holders >= needed {
                failing.append("too few working HSMs allow \(limit.calls)")
            } else if working.count == needed, holders > needed {
                atRisk.append("losing \(working.listed(with: "or")) would stop \(limit.calls)")
            }
        }
        if padding.others.contains(where: usable.contains) {
            let working: [EndpointName] = padding.serving.filter(usable.contains)
            let wrapping: [EndpointName] = working.filter { !unwrapOnly.contains($0) }
            if working.isEmpty {
                failing.append("no working HSM serves \(Self.paddedCalls)")
            } else if wrapping.isEmpty {
                failing.append("no working HSM with the usual padding serves \(Self.paddedCalls) that wrap")
            } else if wrapping.count == 1 {
                atRisk.append("losing \(wrapping[0]) would stop \(Self.paddedCalls)")
            }
        }
        use.detail += Self.exceptions(failing)
        nextFailure.detail += Self.exceptions(atRisk)
    }

    private static func exceptions(_ clauses: [String]) -> String {
        guard let first = clauses.first else { return "" }
        return " However, \(first)."
            + (Set(clauses).count > 1 ? " The conditions name further such calls." : "")
    }
}
