// The resources that have the general `show` command.

import ClusterModel
import ManagementClient
import ManagementModel

extension NodeStatus: ShownResource {
    static let wording = (command: "nodes", noun: "node", example: "2")
    var selectors: [String] { ["\(id)"] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listNodes)
    }
}

extension SiteStatus: ShownResource {
    static let wording = (command: "sites", noun: "site", example: "north")
    var selectors: [String] { [name] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listSites)
    }
}

extension EndpointStatus: ShownResource {
    static let wording = (command: "endpoints", noun: "endpoint", example: "hsm-a")
    var selectors: [String] { [name.rawValue] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.getStatus).endpoints
    }
}

extension VendorMechanismInfo: ShownResource {
    static let wording = (command: "mechanisms", noun: "mechanism", example: "0x80000A02")
    var selectors: [String] { [type, name] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listMechanisms).mechanisms
    }
}

extension KeyStoreStatus: ShownResource {
    static let wording = (command: "key-stores", noun: "key store", example: "main")
    var selectors: [String] { [name] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listKeyStores)
    }
}

extension MasterKeyStatus: ShownResource {
    static let wording = (command: "master-keys", noun: "master key", example: "'CMS MK 4099'")
    var selectors: [String] { [label, "\(keyID)"] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listMasterKeys)
    }
}

extension CeremonyInfo: ShownResource {
    static let wording = (command: "ceremonies", noun: "ceremony", example: "ID")
    var selectors: [String] { ["\(id)"] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listCeremonies)
    }
}

extension CredentialTypeInfo: ShownResource {
    static let wording = (command: "credentials types", noun: "card type", example: "staff")
    var selectors: [String] { [name] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listCredentialTypes)
    }
}

extension CampaignInfo: ShownResource {
    static let wording = (command: "credentials campaigns", noun: "campaign", example: "ID")
    var selectors: [String] { ["\(id)"] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listCampaigns)
    }
}

extension ApplicationUserInfo: ShownResource {
    static let wording = (command: "users", noun: "application user", example: "nginx")
    var selectors: [String] { [name] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listUsers)
    }
}

extension AccountInfo: ShownResource {
    static let wording = (command: "accounts", noun: "account", example: "alice")
    var selectors: [String] { [name] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listAccounts)
    }
}

extension ApprovalInfo: ShownResource {
    static let wording = (command: "approvals", noun: "approval request", example: "ID")
    var selectors: [String] { ["\(id)"] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.listApprovals)
    }
}

extension RecoveryKeyInfo: ShownResource {
    static let wording = (command: "recovery-keys", noun: "recovery key", example: "vault")
    var selectors: [String] { [name] }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.call(API.getRecovery).recoveryKeys
    }
}

extension AuditList.Record: ShownResource {
    static let wording = (command: "audit", noun: "audit record", example: "1200")
    var selectors: [String] { ["\(number)"] }
    static func candidates(for name: String, from client: ManagementClient)
        async throws(ManagementClientError) -> [Self]
    {
        guard let number = UInt64(name), number > 0 else { return [] }
        return try await client.call(API.getAudit, AuditQuestion(after: number - 1, limit: 1)).records
    }
}
