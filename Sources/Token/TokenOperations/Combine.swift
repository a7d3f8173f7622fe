// Combines the components of a key ceremony and wraps the key for each endpoint. A token that has CKM_XOR_BASE_AND_DATA
// and allows import and export does this itself, so the key is never in this process's memory. Otherwise the key is
// computed and wrapped here, and then zeroed.

import ClusterModel
import Diversification
import PKCS11
import SoftwareVault

extension TokenOperator {
    /// The key that the components amount to, wrapped for each destination.
    func combine(_ ceremony: KeyComponents) throws -> CombinedKey {
        let algorithm = ceremony.algorithm
        let combined = try unlessPolicyRefuses {
            try combineInside(ceremony).map { object in
                try withTemporary(object) { object in
                    try KeyCeremony.verifyWhole(ceremony) { try encryption(of: $0, with: object, algorithm) }
                    return try package(object, algorithm, for: ceremony.destinations)
                }
            }
        }
        return try combined.flatMap(\.self) ?? combineHere(ceremony)
    }

    private func combineHere(_ ceremony: KeyComponents) throws -> CombinedKey {
        let algorithm = ceremony.algorithm
        var key = try KeyCeremony.combine(ceremony) { try SoftwareVault.encrypt($1, under: $0, algorithm) }
        defer { key.zero() }
        var block = try SoftwareVault.encrypt(
            [UInt8](repeating: 0, count: algorithm.blockBytes), under: key, algorithm)
        defer { block.zero() }
        return CombinedKey(
            keyCheckValue: Hex.encode(block.prefix(Self.checkValueBytes)).uppercased(),
            packages: try ceremony.destinations.map {
                try SoftwareVault.wrap(key, in: [.plain, .direct], for: $0)
            })
    }

    /// The key put together by the token, or nil where it has no mechanism for that or refuses to use it so.
    private func combineInside(_ ceremony: KeyComponents) throws -> ObjectHandle? {
        let algorithm = ceremony.algorithm
        guard ceremony.components.count > 1, try token.mechanisms().contains(.xorBaseAndData) else {
            return nil
        }
        try KeyCeremony.verify(ceremony) { try SoftwareVault.encrypt($1, under: $0, algorithm) }
        var components = ceremony.components.map { $0.value.bytes() }
        defer { for index in components.indices { components[index].zero() } }
        // Parts of the way are plain secrets: nobody may correct the parity of a component.
        let first = try unlessRejected {
            try create(components[0], .genericSecret) {
                $0[.encrypt] = false
                $0[.derive] = true
            }
        }
        guard var key = first else { return nil }
        for (index, component) in components.enumerated().dropFirst() {
            let isLast = index == components.count - 1
            var template = DerivedTemplate.unreadable(isLast ? algorithm.keyType : .genericSecret)
            template[.extractable] = isLast
            template[.encrypt] = isLast
            template[.derive] = !isLast
            if !isLast || !algorithm.isTripleDES { template[.valueLength] = UInt(component.count) }
            let base = key
            defer { try? session.destroyObject(base) }
            let derived = try unlessRejected {
                try session.deriveKey(from: base, using: .xorBaseAndData(component), template: template)
            }
            guard let derived else { return nil }
            key = derived
        }
        return key
    }

    /// A key that stands on the token for this request, wrapped for each destination.
    func package(
        _ object: ObjectHandle, _ algorithm: KeyAlgorithm, for destinations: [TransportPublicKey]
    ) throws -> CombinedKey {
        CombinedKey(
            keyCheckValue: Hex.encode(try leadingBytes(object, algorithm).prefix(Self.checkValueBytes))
                .uppercased(),
            packages: try destinations.map { try wrap(object, for: $0) })
    }

    /// A session object with this value.
    private func create(
        _ value: [UInt8], _ type: KeyType, _ change: (inout Template) -> Void = { _ in }
    ) throws -> ObjectHandle {
        var template = DerivedTemplate.unreadable(type)
        template[.value] = value
        defer { template.wipe() }
        change(&template)
        return try session.createObject(template)
    }

    private func encryption(
        of block: [UInt8], with object: ObjectHandle, _ algorithm: KeyAlgorithm
    ) throws -> [UInt8] {
        try session.encrypt(block, with: object, using: algorithm.codebook)
    }

    /// The encryption of a zero block, but for what nobody needs: as many bytes as a check value may have.
    func leadingBytes(_ object: ObjectHandle, _ algorithm: KeyAlgorithm) throws -> [UInt8] {
        var block = try encryption(
            of: [UInt8](repeating: 0, count: algorithm.blockBytes), with: object, algorithm)
        defer { block.zero() }
        return Array(block.prefix(CeremonyLimits.checkValueBytes.upperBound))
    }
}
