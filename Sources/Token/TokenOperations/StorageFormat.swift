// Authenticated encryption of data that is kept outside the token hosts. The AES-256-GCM key of a message is the
// encryption of a random salt under the storage key, computed by the HSM. This needs only CKM_AES_ECB of the HSM;
// vendors disagree about GCM. The format is version (1 byte), salt (32), nonce (12), ciphertext, tag (16).

import ClusterModel
import PKCS11
import SoftwareVault

/// What a message contains. It is authenticated, so a message cannot be opened as another kind.
package enum SealedContent: UInt8 {
    case dataObject = 1
    case sessionKey

    private static let version: UInt8 = 1
    private static let saltBytes: Int = 32

    package static func newSalt() -> [UInt8] {
        (0..<saltBytes / 8).flatMap { _ in ByteOrder.bigEndian(UInt64.random(in: 0 ... .max)) }
    }

    /// Nil if the message has another format.
    package static func salt(of message: [UInt8]) -> [UInt8]? {
        message.first == version && message.count > saltBytes ? Array(message[1...saltBytes]) : nil
    }

    package func seal(_ plaintext: [UInt8], salt: [UInt8], key: [UInt8], in slot: SlotNumber) throws
        -> [UInt8]
    {
        try [Self.version] + salt + SoftwareVault.seal(plaintext, under: key, bound: associatedData(slot))
    }

    /// Nil if the message is not authentic.
    package func open(_ message: [UInt8], key: [UInt8], in slot: SlotNumber) -> [UInt8]? {
        SoftwareVault.open(
            Array(message.dropFirst(1 + Self.saltBytes)), under: key, bound: associatedData(slot))
    }

    /// Messages from before partitions belong to the default one.
    private func associatedData(_ slot: SlotNumber) -> [UInt8] {
        [rawValue] + (slot == Partition.defaultSlot ? [] : ByteOrder.bigEndian(UInt64(slot)))
    }
}

extension TokenOperator {
    func sealData(_ value: [UInt8], storageKey: [UInt8], in slot: SlotNumber) throws -> [UInt8] {
        let salt: [UInt8] = SealedContent.newSalt()
        var key: [UInt8] = try session.encrypt(salt, with: existingKey(identity: storageKey), using: .aesECB)
        defer { key.wipe() }
        return try SealedContent.dataObject.seal(value, salt: salt, key: key, in: slot)
    }

    func openData(_ message: [UInt8], storageKey: [UInt8], in slot: SlotNumber) throws -> [UInt8] {
        let invalid: EndpointFailure = EndpointFailure(
            .keyMismatch, detail: "the storage key does not decrypt the private data object")
        guard let salt = SealedContent.salt(of: message) else { throw invalid }
        var key: [UInt8] = try session.encrypt(salt, with: existingKey(identity: storageKey), using: .aesECB)
        defer { key.wipe() }
        guard let value = SealedContent.dataObject.open(message, key: key, in: slot) else { throw invalid }
        return value
    }
}
