// Finds out on which HSMs an adopted key can have replicas: those to which it can be exported, and those to which the
// vendor's tools have copied it.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

struct KeyPlacement: Sendable {
    /// The endpoints that can have a replica.
    var reach: [EndpointName]
    var isUnexportable: Bool
    /// Why the others cannot; nil if the key has enough replicas.
    var limit: String?
    /// Those that will make no copy of their original. Only a dry run needs this prediction.
    var uncopyableOn: [EndpointName] = []
}

private enum VendorCopy {
    case otherKey, uncompared
    case sameKey(ForeignObject, hasUses: Bool)
}

extension ServicePart {
    func placement(
        of adoption: KeyAdoption, _ shape: KeyShape, _ described: (key: ApplicationKey, proof: KeyProof)?,
        needing required: Int, _ requestID: RequestID
    ) async throws(ManagementError) -> KeyPlacement {
        let (origin, isWrappable): (EndpointName, Bool) = (
            adoption.endpoint, adoption.original.attributes.isWrappable
        )
        var others: [EndpointName] = []
        var limit: String =
            adoption.original.attributes.flag(CKA.EXTRACTABLE)
            ? "only a trusted key may wrap it" : "it is not extractable"
        var placement: KeyPlacement = try await withCatalog { catalog in
            let present: [EndpointName] = catalog.presentEndpoints.filter(catalog.takesReplicas)
            let exports: Bool = isWrappable && catalog.profile(of: origin).allows(.export, shape.variant)
            let reach: [EndpointName] =
                exports
                ? catalog.spread(of: shape, from: origin, among: present)
                : [origin] + catalog.otherPaths(of: origin)
            others = present.filter { !reach.contains($0) }
            if isWrappable {
                let causes: String? = catalog.policyCauses(for: shape, among: present)
                limit =
                    "it cannot be copied from \(origin) to enough HSMs"
                    + (causes.map { ": \($0.dropLast($0.hasSuffix(".") ? 1 : 0))" } ?? "")
            }
            return KeyPlacement(reach: reach, isUnexportable: !exports)
        }
        if adoption.isDryRun, placement.isUnexportable, try await refusesCopy(of: adoption.name, on: origin) {
            // The token host would refuse to make such an original the replica.
            let attributes: [ObjectAttribute] = adoption.original.attributes
            guard attributes.flag(CKA.SENSITIVE) || !attributes.flag(CKA.EXTRACTABLE) else {
                throw ManagementError(
                    .hsmPolicy, detail: "The key's value is readable, and \(origin) makes no sensitive copy.",
                    whatToDo: "Make it sensitive with the vendor's tools, or keep using it directly.")
            }
            placement.uncopyableOn = placement.reach
        }
        let needsCopies: Bool =
            placement.isUnexportable || adoption.master != nil && placement.reach.count < required
        for name in needsCopies ? others : [] {
            do throws(ManagementError) {
                switch try await vendorCopy(of: adoption, described, on: name, challenge: requestID.challenge)
                {
                case .sameKey(let copy, let hasUses)?:
                    // A copy inside that HSM would get the missing uses.
                    let isUncopyable: Bool =
                        hasUses && !adoption.isDryRun ? false : try await refusesCopy(of: copy, on: name)
                    guard hasUses || !isUncopyable else {
                        limit += ", and its copy on \(name) has fewer uses"
                        continue
                    }
                    placement.reach.append(name)
                    if isUncopyable { placement.uncopyableOn.append(name) }
                case .otherKey?: limit += ", and the object with its name on \(name) is another key"
                case .uncompared?: limit += ", and the object with its name on \(name) cannot be compared"
                case nil: break
                }
            } catch {
                limit += ", and \(name) could not be searched for a copy"
            }
        }
        placement.reach.sort()
        placement.uncopyableOn.sort()
        if placement.reach.count < max(2, required) { placement.limit = limit }
        return placement
    }

    /// What the vendor's tools have copied to an endpoint; nil if that has no object of its name.
    private func vendorCopy(
        of adoption: KeyAdoption, _ described: (key: ApplicationKey, proof: KeyProof)?, on name: EndpointName,
        challenge: [UInt8]
    ) async throws(ManagementError) -> VendorCopy? {
        let original: [ObjectAttribute] = adoption.original.attributes
        guard await callable([name]) == [name] else { throw ManagementError(.notEnoughEndpoints, detail: "") }
        if let described {
            let replica: ObjectSpecification = ObjectSpecification(
                identity: challenge, label: ObjectLabel.prefix, key: described.key.forReplicas,
                isExtractable: false)
            let expected: ExpectedProof = ExpectedProof(
                replica: .application(replica), challenge: challenge, proof: described.proof,
                lifetimeMilliseconds: 0)
            let found: [NativeObject] = try await read(adoption.name, on: name, expecting: [expected])
            guard found.map(\.matches) == [[true]] else {
                return found.isEmpty ? nil : found.map(\.matches) == [[false]] ? .otherKey : .uncompared
            }
            let uses: [UInt64] = (described.key.kind?.uses ?? []).filter(original.flag)
            return .sameKey(adoption.name, hasUses: uses.allSatisfy(found[0].attributes.flag))
        }
        let label: String = DecoratedLabel.plain(adoption.name.name.label)
        let listed: [KeyObject] = try await search(name, for: label)
        let found: KeyObject? = try await withCatalog { catalog in
            listed.first { DecoratedLabel.plain($0.label) == label && ClusterKeys.isForeign($0, catalog) }
        }
        guard let found else { return nil }
        let copy: ForeignKey = ForeignKey(label: found.label, identity: found.identity)
        let result = await callPatiently(name, .examine(copy))
        guard case .success(.examined(let report)) = result else { throw failure(result, name) }
        // An HSM that cannot tell the check value leaves the decision to the key's proof.
        guard
            report.keyCheckValue == nil
                || [report.keyCheckValue, report.substitute].contains(adoption.master?.checkValue)
        else { return .otherKey }
        let uses: KeyUsage = KeyUsage(KeyUsage.attributes.filter { original.flag($0.types[0]) }.map(\.use))
        return .sameKey(
            ForeignObject(objectClass: CKO.SECRET_KEY, name: copy),
            hasUses: report.usage?.isSuperset(of: uses) != false)
    }

    /// The known objects after a search for a label, which does not wait until a large token has been read. Empty if
    /// the token host is too old for that request.
    func search(_ name: EndpointName, for label: String) async throws(ManagementError) -> [KeyObject] {
        let inspected = await callPatiently(name, .inspect)
        guard case .success(.token(let token)) = inspected else { throw failure(inspected, name) }
        guard token.servesHSMRequests == true else { return [] }
        var query: InventoryQuery = InventoryQuery(revision: nil)
        query.labels = [label]
        let result = await callPatiently(name, .hsm(.inventory(query)))
        guard case .success(.hsm(.inventory(let update))) = result else { throw failure(result, name) }
        return update.added
    }
}
