// The scripted cluster's part of several key stores.

import ClusterModel
import ManagementModel

extension ScriptedCluster {
    /// Makes it the active one.
    package func activateKeyStore(
        _ request: NamedKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus {
        try await note(requestID)
        return try change(request.name) { stores, index in
            for other in stores.indices { stores[other].active = other == index }
            return stores[index]
        }
    }

    /// Forgets it, unless it is active.
    package func removeKeyStore(
        _ request: NamedKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> [KeyStoreStatus] {
        try await note(requestID)
        return try change(request.name) { (stores, index) throws(ManagementError) in
            guard !stores[index].active else {
                throw ManagementError(.keyStoreActive, detail: "\(request.name) is in use.")
            }
            stores.remove(at: index)
            return stores
        }
    }

    /// Shows it as it is.
    package func changePassphrase(
        _ request: ChangePassphrase, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus {
        try await note(requestID)
        return try change(request.name) { stores, index in stores[index] }
    }

    /// Knows the last key as the one in use.
    package func activateMasterKey(_ request: NamedMasterKey) async throws(ManagementError) -> MasterKeyStatus
    {
        guard let key = try await masterKeys().first(where: { $0.label == request.label }) else {
            throw ManagementError(.masterKeyUnknown, detail: "No key is labelled \(request.label).")
        }
        guard key.active else {
            throw ManagementError(.rollbackRefused, detail: "\(key.label) is older than the one in use.")
        }
        return key
    }

    /// Remembers the comment.
    package func commentMasterKey(
        _ request: CommentMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        try await note(requestID)
        guard let place = keys.firstIndex(where: { $0.label == request.label }) else {
            throw ManagementError(.masterKeyUnknown, detail: "No key is labelled \(request.label).")
        }
        keys[place].comment = request.comment
        return keys[place]
    }

    /// Makes a key as a generation would.
    package func importWrappedKey(
        _ request: ImportWrappedKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        try await generateMasterKey(
            GenerateMasterKey(algorithm: request.algorithm, parameters: request.parameters),
            requestID: requestID)
    }

    /// One key of another program.
    package func discoverMasterKeys() async throws(ManagementError) -> Discovery {
        Discovery(
            keys: [
                DiscoveredKey(
                    endpoint: EndpointName("hsm-a"), label: "CMS MK 409A", id: "01", algorithm: "AES256",
                    kcv: "66E94B", extractable: true, reading: "ambiguous")
            ], numbering: nil, unseen: [])
    }

    /// Makes a key as a generation would.
    package func adoptMasterKey(
        _ request: AdoptMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        try await generateMasterKey(
            GenerateMasterKey(algorithm: request.algorithm ?? .aes256, parameters: request.parameters),
            requestID: requestID)
    }

    /// Says it back.
    package func decideNumbering(
        _ request: DecideNumbering, requestID: RequestID
    ) async throws(ManagementError) -> Discovery {
        try await note(requestID)
        return Discovery(
            keys: [], numbering: request.isHexadecimal ? "hexadecimal" : "decimal", unseen: [])
    }
}
