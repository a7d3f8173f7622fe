// Finds the private key, public key and certificates that `keys move` keeps together. Applications link them by
// CKA_ID, but unrelated keys often have the same one, such as 01. Labels do not link them: Java labels only the
// certificate of a key store entry.

import Foundation
import ManagementModel

struct KeyCompanions {
    private static let kinds: Set = ["private-key", "public-key", "certificate"]

    let inventory: [InventoryItem]

    /// The item and its companions. A private key among them brings its other certificates.
    func group(of item: InventoryItem) -> [InventoryItem] {
        let direct = companions(of: item)
        return [item] + direct + direct.filter { $0.kind == "private-key" }.flatMap(companions(of:))
    }

    private func companions(of item: InventoryItem) -> [InventoryItem] {
        guard item.ckaID != nil, Self.kinds.contains(item.kind) else { return [] }
        let linked = inventory.filter {
            $0.ckaID == item.ckaID && $0.partition == item.partition && Self.kinds.contains($0.kind)
        }
        let privateKeys = linked.filter { $0.kind == "private-key" }
        return linked.filter { other in
            guard other.kind != item.kind else { return false }
            if let own = Self.publicKey(of: item), let theirs = Self.publicKey(of: other) {
                return own.isSameKey(as: theirs)
            }
            // A public key is unknown, so the names decide if they fit only one private key.
            if privateKeys.count <= 1 { return true }
            return other.label == item.label && privateKeys.count(where: { $0.label == item.label }) == 1
        }
    }

    private static func publicKey(of item: InventoryItem) -> SubjectPublicKey? {
        guard let pem = item.publicKey else { return nil }
        let text: String = pem.components(separatedBy: "\n").filter { !$0.hasPrefix("-----") }.joined()
        return Data(base64Encoded: text).flatMap { SubjectPublicKey(der: Array($0)) }
    }
}
