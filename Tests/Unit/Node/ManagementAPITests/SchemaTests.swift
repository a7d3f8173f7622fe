// The schemas of the OpenAPI document against those derived from the types that nodes and clients use.

import Foundation
import Testing

@testable import ManagementAPI

@Suite struct SchemaTests {
    /// The types that are named neither like their schema nor like it with the suffix `Info`.
    private static let typeNames = [
        "CredentialPage": "CredentialListPage", "MissingKey": "MissingKeyStatus", "Policy": "AccessPolicy",
        "Problem": "ManagementError",
    ]
    /// These have no shared Codable type.
    private static let untyped: Set = [
        "CardList", "CardListPreview", "DestroyedObject", "Health", "ProblemCode", "RemovedName",
    ]
    /// Clients ignore a problem's `type`, and read `result` only if there is no `problem`.
    private static let accepted = [
        "Problem.type is not in the type", "problem.type is not in the type",
        "DiversifiedItem.result is required",
    ]

    @Test func everySchemaHasTheFieldsOfItsType() throws {
        let text = try #require(OpenAPIDocument.text)
        let document = try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any]
        let schemas = try #require(
            (document?["components"] as? [String: Any])?["schemas"] as? [String: [String: Any]])
        for (name, documented) in schemas where !Self.untyped.contains(name) {
            let type = try #require(Self.type(ofSchema: name), "no type for the schema \(name)")
            let schema = DerivedSchema(documented: documented, components: schemas)
            _ = try? schema.read(type)
            #expect(
                schema.differences(at: name).filter { !Self.accepted.contains(where: $0.hasSuffix) } == [])
        }
    }

    private static func type(ofSchema schema: String) -> (any Decodable.Type)? {
        for module in ["ManagementModel", "ClusterModel"] {
            for name in [typeNames[schema] ?? schema + "Info", schema] {
                for kind in ["V", "O"] {
                    let mangled = "\(module.count)\(module)\(name.count)\(name)\(kind)"
                    if let type = _typeByName(mangled) as? any Decodable.Type { return type }
                }
            }
        }
        return nil
    }
}
