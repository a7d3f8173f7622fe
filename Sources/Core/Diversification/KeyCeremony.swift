// The end of a key ceremony: the components become one key. The check value of each is computed and compared before
// anything else happens. What computes it, a token or the vault, is handed in.

import ClusterModel

/// Putting a master key together from components.
package enum KeyCeremony {
    /// Encrypts one block under a key of these bytes.
    package typealias Encryption = (_ key: [UInt8], _ block: [UInt8]) throws -> [UInt8]

    /// The exclusive or of the components, with odd parity for triple DES. The caller zeroes it.
    /// - Throws: as `verify` and `verifyWhole`.
    package static func combine(_ ceremony: KeyComponents, encrypt: Encryption) throws -> [UInt8] {
        try verify(ceremony, encrypt: encrypt)
        var key = [UInt8](repeating: 0, count: ceremony.algorithm.keyBytes)
        for component in ceremony.components {
            var bytes = component.value.bytes()
            defer { bytes.zero() }
            for position in key.indices { key[position] ^= bytes[position] }
        }
        if ceremony.algorithm.isTripleDES { TripleDES.setOddParity(&key) }
        do {
            try verifyWhole(ceremony) { try encrypt(key, $0) }
        } catch {
            key.zero()
            throw error
        }
        return key
    }

    /// Compares each component with its check value, and looks whether every custodian has a part in the key, and
    /// whether it is worth its name. The key itself is not put together for that.
    /// - Throws: `EndpointFailure.Kind.componentRefused`, or what `encrypt` throws.
    package static func verify(_ ceremony: KeyComponents, encrypt: Encryption) throws {
        let algorithm = ceremony.algorithm
        var components = ceremony.components.map { $0.value.bytes() }
        defer { for index in components.indices { components[index].zero() } }
        for (index, component) in ceremony.components.enumerated() {
            try check(components[index], component.checkValue, algorithm, number: index + 1, encrypt)
        }
        // Parity says nothing: a cipher does not see it.
        let mask: UInt8 = algorithm.isTripleDES ? 0xFE : 0xFF
        for (index, component) in components.enumerated() {
            guard component.contains(where: { $0 & mask != 0 }) else {
                throw refusal("component \(index + 1) is all zeros and adds nothing to the key")
            }
            let same = components[..<index].firstIndex { other in
                zip(other, component).allSatisfy { ($0 ^ $1) & mask == 0 }
            }
            if let same {
                throw refusal(
                    "the components \(same + 1) and \(index + 1) are the same and cancel each other out")
            }
        }
        func byte(_ position: Int) -> UInt8 { components.reduce(0) { $0 ^ $1[position] } }
        guard (0..<algorithm.keyBytes).contains(where: { byte($0) & mask != 0 }) else {
            throw refusal("the components cancel each other out, which leaves a key of zeros")
        }
        guard !algorithm.isTripleDES || !TripleDES.isDegenerate(count: algorithm.keyBytes, byte) else {
            throw refusal("two parts of the triple DES key are the same, which makes it as weak as DES")
        }
    }

    /// Compares the whole key with the check value that it must have, where one is known.
    /// - Parameter encrypt: encrypts one block under the whole key.
    package static func verifyWhole(
        _ ceremony: KeyComponents, encrypt: ([UInt8]) throws -> [UInt8]
    ) throws {
        guard let expected = ceremony.checkValue else { return }
        try demandLength(expected, "the whole key")
        let fault = try CheckValue.fault(expected, blockBytes: ceremony.algorithm.blockBytes, encrypt)
        if let fault {
            throw refusal("the check value of the whole key \(fault). No key was created")
        }
    }

    /// Throws unless the component has the key's length and its check value.
    private static func check(
        _ bytes: [UInt8], _ expected: [UInt8], _ algorithm: KeyAlgorithm, number: Int, _ encrypt: Encryption
    ) throws {
        guard bytes.count == algorithm.keyBytes else {
            throw refusal(
                "component \(number) has \(bytes.count) bytes; \(algorithm.displayName) has "
                    + "\(algorithm.keyBytes)")
        }
        try demandLength(expected, "component \(number)")
        let fault = try CheckValue.fault(expected, blockBytes: algorithm.blockBytes) {
            try encrypt(bytes, $0)
        }
        if let fault {
            throw refusal(
                "component \(number) does not match its check value: the value \(fault); its "
                    + "custodian must check both lines")
        }
    }

    private static func demandLength(_ checkValue: [UInt8], _ what: String) throws {
        let allowed = CeremonyLimits.checkValueBytes
        guard allowed.contains(checkValue.count) else {
            throw refusal(
                "the check value of \(what) has \(checkValue.count) bytes, not \(allowed.lowerBound) to "
                    + "\(allowed.upperBound)")
        }
    }

    private static func refusal(_ detail: String) -> EndpointFailure {
        EndpointFailure(.componentRefused, detail: detail)
    }
}
