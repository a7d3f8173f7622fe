// The check value of a key: the first bytes of something that it computes. The cluster's own is the encryption of a
// zero block. Others are in use for AES, so a custodian may have one of those on paper: it is recognised, and named.

import ClusterModel

/// What check values are the first bytes of.
package enum CheckValue: CaseIterable {
    /// The encryption of a zero block: what PKCS#11 and most HSMs show.
    case zeroBlock
    /// The encryption of a block of bytes 01 (GlobalPlatform Card Specification, Amendment D).
    case globalPlatform
    /// The CMAC of a zero block (ANSI X9.24-1).
    case cmac

    /// Computes it, as long as the cipher's block.
    /// - Parameter encrypt: encrypts one block under the key.
    func bytes(blockBytes: Int, _ encrypt: ([UInt8]) throws -> [UInt8]) rethrows -> [UInt8] {
        switch self {
        case .zeroBlock: return try encrypt([UInt8](repeating: 0, count: blockBytes))
        case .globalPlatform: return try encrypt([UInt8](repeating: 1, count: blockBytes))
        case .cmac:
            var zeroBlock = try encrypt([UInt8](repeating: 0, count: blockBytes))
            return try encrypt(MACInput.subkeys(&zeroBlock).whole)
        }
    }

    /// What is wrong with a check value; nil when it is the key's.
    package static func fault(
        _ expected: [UInt8], blockBytes: Int, _ encrypt: ([UInt8]) throws -> [UInt8]
    ) throws -> String? {
        for kind in allCases {
            var computed = try kind.bytes(blockBytes: blockBytes, encrypt)
            defer { computed.zero() }
            guard computed.starts(with: expected) else { continue }
            guard kind != .zeroBlock else { return nil }
            let right = try zeroBlock.bytes(blockBytes: blockBytes, encrypt).prefix(expected.count)
            return "is \(kind.name); the encryption of a zero block is needed here, which begins with "
                + Hex.encode(right).uppercased()
        }
        return "does not match this key under any known method"
    }

    private var name: String {
        switch self {
        case .zeroBlock: "the encryption of a zero block"
        case .globalPlatform: "GlobalPlatform's (the encryption of a block of 01)"
        case .cmac: "the CMAC of a zero block"
        }
    }
}
