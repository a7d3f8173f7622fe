import ClusterModel
import OperationWire
import PKCS11
import TokenOperations

// Gives a token host the storage key, and encrypts data with it in the format of StorageFormat.swift.

/// Whether this token host can use the storage key.
enum StorageKeyState {
    case ready
    /// It is being generated.
    case pending
    /// Other HSMs have it. This one may get it soon, or never.
    case elsewhere
    case unavailable(reason: String? = nil)
}

/// A token host's latest request that the cluster create the storage key.
struct StorageKeyRequest {
    /// The endpoints at that time.
    var endpoints: Set<String> = []
    /// The request that a client is polling. The policy names another as soon as this one has failed, so following the
    /// policy would start one generation after another and never collect a refusal.
    var awaited: (id: RequestID, until: HostInstant)?
    /// Why the cluster has not created the key, and when it is asked again.
    var rejection: (reason: String, until: HostInstant)?
}

extension DataRefusal {
    /// The caller then asks another HSM.
    static let noStorageKey: DataRefusal = DataRefusal(
        .deviceError, "no HSM that has the key that encrypts private data is available")
}

extension DataWorker {
    /// How long after a rejection the cluster is not asked for the storage key again, unless its HSMs change.
    private static let storageKeyRetryMilliseconds: Int64 = 5_000
    /// How long after a client's latest poll its request counts as awaited.
    private static let storageKeyPollMilliseconds: Int64 = 1_000

    /// Asks the cluster to generate the storage key if there is none yet.
    func prepareStorageKey() throws -> StorageKeyState {
        guard let file = service.policy else { return .unavailable() }
        if let identifier = file.current.storageKey ?? file.reload().storageKey {
            if try tokenObject(CKO.SECRET_KEY, identifier) != nil { return .ready }
            // A token that has lost its login hides its keys.
            guard try ownSession().session.info().loggedIn == .user else {
                throw PKCS11Error(.findObjects, .userNotLoggedIn)
            }
            return .elsewhere
        }
        guard var id = file.current.storageKeyRequest else { return .unavailable() }
        if let awaited = service.storageKeyRequest.look({ $0.awaited }), HostInstant.now < awaited.until {
            id = awaited.id
        }
        let endpoints: Set<String> = Set(file.current.transportKeys.keys)
        if let rejection = service.storageKeyRequest.look({ $0.endpoints == endpoints ? $0.rejection : nil }),
            HostInstant.now < rejection.until
        {
            return .unavailable(reason: rejection.reason)
        }
        let outcome: ObjectOutcome = service.desk.outcome(of: id, for: ApplicationCaller(user: nil)) {
            service.storageKeyRequest.change { $0 = StorageKeyRequest(endpoints: endpoints) }
            // The node recognizes the request by its ID and supplies the template.
            return .create([])
        }
        let until: HostInstant = HostInstant.now.adding(milliseconds: Self.storageKeyPollMilliseconds)
        service.storageKeyRequest.change { $0.awaited = outcome == .pending ? (id, until) : nil }
        // A refusal waits until it is collected, and may be from before an HSM was added.
        guard case .refused(let value, let cause) = outcome,
            service.storageKeyRequest.look({ $0.endpoints == endpoints })
        else { return .pending }
        let reason: String =
            value == CKR.DEVICE_MEMORY
            ? "\(OperationReply.noRoomForStorageKey): \(cause)"
            : "the cluster cannot create the key that encrypts private data: \(cause)"
        service.storageKeyRequest.change {
            $0.rejection = (reason, HostInstant.now.adding(milliseconds: Self.storageKeyRetryMilliseconds))
        }
        return .unavailable(reason: reason)
    }

    func seal(_ plaintext: [UInt8], as content: SealedContent, in slot: SlotNumber = Partition.defaultSlot)
        throws -> [UInt8]
    {
        var sealing: (salt: [UInt8], key: [UInt8]) = try sealingKey(for: content)
        defer { sealing.key.zero() }
        return try content.seal(plaintext, salt: sealing.salt, key: sealing.key, in: slot)
    }

    private func sealingKey(for content: SealedContent) throws -> (salt: [UInt8], key: [UInt8]) {
        guard content == .sessionKey, let storageKey = service.policy?.current.storageKey else {
            let salt: [UInt8] = SealedContent.newSalt()
            return (salt, try messageKey(salt, for: content))
        }
        let origin: SealingKeyCache.Origin = SealingKeyCache.Origin(
            storageKey: storageKey, epoch: service.packagingEpoch.load(ordering: .relaxed))
        return try service.sealingKey.key(from: origin, newSalt: SealedContent.newSalt) {
            try messageKey($0, for: content)
        }
    }

    func unseal(_ message: [UInt8], as content: SealedContent, in slot: SlotNumber = Partition.defaultSlot)
        throws -> [UInt8]
    {
        guard let salt = SealedContent.salt(of: message) else { throw DataRefusal(.encryptedDataInvalid) }
        var key = try messageKey(salt, for: content)
        defer { key.zero() }
        guard let plaintext = content.open(message, key: key, in: slot) else {
            throw DataRefusal(.encryptedDataInvalid)
        }
        return plaintext
    }

    /// Decrypts private data for the partition that it was created in, or that an administrator has moved it to.
    func openData(_ message: [UInt8], in slot: SlotNumber) throws -> [UInt8] {
        let moved = service.policy?.access.movedData[ApplicationAccess.name(ofSealed: message)]
        guard moved?.partition ?? slot == slot else { throw DataRefusal(.encryptedDataInvalid) }
        return try unseal(message, as: .dataObject, in: moved?.firstPartition ?? slot)
    }

    /// Without the storage key, a package gets CKR_KEY_HANDLE_INVALID, which the provider takes for a missing session
    /// key and tries on another HSM.
    private func messageKey(_ salt: [UInt8], for content: SealedContent) throws -> [UInt8] {
        guard let identifier = service.policy?.wait(for: \.storageKey),
            let key = try tokenObject(CKO.SECRET_KEY, identifier)
        else { throw content == .dataObject ? DataRefusal.noStorageKey : DataRefusal.keyHandle }
        return try ownSession().session.encrypt(salt, with: key, using: .aesECB)
    }
}
