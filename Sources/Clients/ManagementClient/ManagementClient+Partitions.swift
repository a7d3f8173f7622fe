// Requests about partitions, application users and the key inventory.

import ClusterModel
import Foundation
import ManagementModel

extension ManagementClient {
    package func partitions() async throws(ManagementClientError) -> [PartitionInfo] {
        try await ask("/v1/partitions")
    }

    package func partition(_ name: String) async throws(ManagementClientError) -> PartitionInfo {
        try await ask("/v1/partitions/\(percentEncoded(name))")
    }

    package func applicationUsers() async throws(ManagementClientError) -> [ApplicationUserInfo] {
        try await ask("/v1/users")
    }

    /// Reads all pages.
    package func inventory(partition: String?, label: String? = nil, includesAll: Bool)
        async throws(ManagementClientError) -> [InventoryItem]
    {
        var path = "/v1/keys?all=\(includesAll)"
        if let partition { path += "&partition=\(percentEncoded(partition))" }
        if let label { path += "&label=\(percentEncoded(label))" }
        var (items, after): ([InventoryItem], UInt64?) = ([], nil)
        repeat {
            let page: KeyListPage = try await ask(path + (after.map { "&after=\($0)" } ?? ""))
            items += page.keys
            after = page.next
        } while after != nil
        return items
    }

    package func generateKey(_ request: GenerateApplicationKey, requestID: RequestID)
        async throws(ManagementClientError) -> InventoryItem
    {
        try await change("/v1/keys", body: request, requestID)
    }

    package func apply<Answer: Decodable>(_ request: PartitionChange, requestID id: RequestID)
        async throws(ManagementClientError) -> Answer
    {
        let none = String?.none
        switch request {
        case .create(let body): return try await change("/v1/partitions", body: body, id)
        case .change(let name, let body):
            return try await change("/v1/partitions/\(percentEncoded(name))/change", body: body, id)
        case .delete(let name):
            return try await change("/v1/partitions/\(percentEncoded(name))/remove", body: none, id)
        case .addUser(let body): return try await change("/v1/users", body: body, id)
        case .importUsers: return try await change("/v1/users/import", body: none, id)
        case .setPassword(let name, let body):
            return try await change("/v1/users/\(percentEncoded(name))/password", body: body, id)
        case .changeUser(let name, let body):
            return try await change("/v1/users/\(percentEncoded(name))/change", body: body, id)
        case .disableUser(let name):
            return try await change("/v1/users/\(percentEncoded(name))/disable", body: none, id)
        case .enableUser(let name):
            return try await change("/v1/users/\(percentEncoded(name))/enable", body: none, id)
        case .removeUser(let name):
            return try await change("/v1/users/\(percentEncoded(name))/remove", body: none, id)
        case .move(let body): return try await change("/v1/keys/move", body: body, id)
        case .destroy(let number): return try await change("/v1/keys/\(number)/destroy", body: none, id)
        }
    }
}

/// An empty text becomes a space, so that it cannot select another route.
private func percentEncoded(_ text: String) -> String {
    (text.isEmpty ? " " : text).addingPercentEncoding(
        withAllowedCharacters: .alphanumerics.union(["-", "_"])) ?? ""
}
