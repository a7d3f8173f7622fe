import ClusterModel
import Foundation
import ManagementModel

// JSON from clients, and JSON that a client gets from whatever answers at a node's address.

enum ManagementRequestsTarget: FuzzTarget {
    static let longestInput = 4096

    static func check(_ input: [UInt8]) {
        let data = Data(input)
        if let request = checked(CreateKeyStore.self, data) {
            hold(
                (1...ManagementLimits.keyStoreNameBytes).contains(request.name.utf8.count), "a name's length")
        }
        if let request = checked(GenerateMasterKey.self, data) {
            hold(
                request.parameters.comment.utf8.count <= ManagementLimits.commentBytes,
                "a comment is too long")
            hold(
                !request.parameters.comment.unicodeScalars.contains { $0.isControl },
                "a comment has two lines")
        }
        if let request = checked(AddEndpoint.self, data) {
            hold(request.definition.complaint == nil, "a definition that cannot be was accepted")
            hold(request.name.isAcceptable, "a name that cannot be was accepted")
        }
        _ = checked(RemoveEndpoint.self, data)
        _ = checked(StartCeremony.self, data)
        _ = checked(RevokeCertificate.self, data)
        _ = checked(AccessPolicy.self, data)
        checkCredentials(data)
        if let request = checked(GenerateApplicationKey.self, data) {
            hold(
                request.key(RequestID(high: 0, low: 1)).problem == nil,
                "an unusable template was accepted")
        }
        if let request = checked(AddApplicationUser.self, data) {
            hold(!request.name.utf8.contains(UInt8(ascii: ":")), "a user name cannot be part of a PIN")
        }
        _ = checked(EndpointCheck.self, data)
        _ = checked(StaleAnswer<[EndpointStatus]>.self, data)
        _ = checked(ManagementError.self, data)
        _ = checked(ClusterStatus.self, data)
        _ = checked([MasterKeyStatus].self, data)
        _ = checked([KeyStoreStatus].self, data)
        let quoted = String(decoding: input, as: UTF8.self).quotable
        hold(quoted.utf8.count <= ManagementLimits.quotedBytes + "…".utf8.count, "a quotation is too long")
        hold(!quoted.unicodeScalars.contains { $0.isControl }, "a quotation has a control character")
    }

    private static func checkCredentials(_ data: Data) {
        if let request = checked(RegisterCredentials.self, data) {
            hold((1...CredentialLimits.batch).contains(request.credentials.count), "a batch's size")
        }
        if let request = checked(CardChallenge.self, data) {
            hold(
                (1...CredentialLimits.challengeBytes).contains(request.challenge.count),
                "a challenge's length")
        }
        if let request = checked(IssueTicket.self, data) {
            hold((1...CredentialLimits.ticketSeconds).contains(request.seconds), "a ticket's life")
        }
        _ = checked(DefineCredentialType.self, data)
        _ = checked(SetDiversification.self, data)
        _ = checked(ChangeCredential.self, data)
        _ = checked(CardOutcome.self, data)
        _ = checked(NewKeyRequest.self, data)
        _ = checked(TryAgain.self, data)
        _ = checked(CredentialListPage.self, data)
    }

    private static func checked<Value: Codable & Equatable>(_ type: Value.Type, _ data: Data)
        -> Value?
    {
        guard let value = try? JSONDecoder().decode(Strict<Value>.self, from: data).body else { return nil }
        let written = try? JSONEncoder().encode(value)
        hold(written != nil, "\(type) can be read but not written")
        let again = written.flatMap { try? JSONDecoder().decode(Strict<Value>.self, from: $0).body }
        hold(again == value, "\(type) reads as another value")
        return value
    }

    static func seeds() throws -> [Seed] {
        let id = RequestID(high: 0x0123_4567_89AB_4DEF, low: 0x8123_4567_89AB_CDEF)
        let key = MasterKeyStatus(
            label: "CMS MK 4099", keyID: 4_099, algorithm: .aes256, kcv: "A1B2C3", active: true,
            state: .active, createdAt: Timestamp.text(secondsSince1970: 1_700_000_000), keyStore: "HSM",
            comment: "first", origin: EndpointName("hsm-a"), requestID: id,
            replicas: [ReplicaStatus(endpoint: EndpointName("hsm-a"), verified: true)])
        let store = KeyStoreStatus(name: "HSM", active: true, minimumReplicas: 2, masterKeys: 1)
        let node = NodeStatus(
            id: NodeID(1), role: .leader, state: .alive, address: "127.0.0.1:7101", isLocal: true,
            term: Term(3), matchIndex: LogIndex(9))
        let endpoint = EndpointStatus(
            name: EndpointName("hsm-a"), state: .inService, inService: true, tokenLabel: "hsm-a",
            serialNumber: "1", observedBy: [EndpointObservation(node: NodeID(1), state: .inService)])
        let status = ClusterStatus(
            cluster: "local", node: NodeID(1), quorum: true, leader: nil, term: Term(3),
            commitIndex: LogIndex(9), appliedIndex: LogIndex(8), version: "1", nodes: [node],
            endpoints: [endpoint], keyStores: [store], masterKeys: [key], orphans: 1, warnings: ["w"])
        return [
            try seed("key-store", CreateKeyStore(name: "HSM Keystore", minimumReplicas: 2)),
            try seed(
                "master-key", GenerateMasterKey(algorithm: .aes128, parameters: .init(comment: "für Karten"))),
            try seed("error", ManagementError(.noQuorum, detail: "2 of 5.", requestID: id)),
            try seed("status", status), try seed("master-keys", [key]), try seed("key-stores", [store]),
            Seed(name: "unknown-member", bytes: Array(#"{"name":"a","minimumReplica":1}"#.utf8)),
            Seed(name: "escapes", bytes: Array(#"{"algorithm":"AES256","comment":"\u0000\ud83d"}"#.utf8)),
        ]
    }

    private static func seed(_ name: String, _ value: some Encodable) throws -> Seed {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let bytes = Array(try encoder.encode(value))
        // Member names and other texts, with their quotes.
        let parts = String(decoding: bytes, as: UTF8.self).split(
            separator: "\"", omittingEmptySubsequences: false)
        let words = parts.enumerated().filter { $0.offset % 2 == 1 && $0.element.utf8.count < 40 }
            .map { Array("\"\($0.element)\"".utf8) }
        return Seed(name: name, bytes: bytes, words: words)
    }
}
