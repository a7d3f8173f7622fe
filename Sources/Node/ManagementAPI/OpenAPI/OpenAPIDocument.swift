// Generates the OpenAPI 3.1 document from the operations and the types of their bodies.

import ClusterModel
import Foundation
import ManagementModel

package struct OpenAPIDocument: Sendable {
    package let text: String
    let tag: String

    /// The declarations contradict each other or cannot be derived. The document would be wrong, so there is none.
    struct Defects: Error, CustomStringConvertible {
        let problems: [String]
        var description: String { problems.joined(separator: "\n") }
    }

    /// Generated on first use.
    package static let current = Result { try OpenAPIDocument(API.served) }

    init(_ groups: [OperationGroup]) throws {
        var writer = OperationWriter()
        var paths: [String: JSONObject] = [:]
        var tags: [String] = []
        for group in groups {
            if !tags.contains(group.tag) { tags.append(group.tag) }
            for operation in group.operations {
                let method = operation.info.method.rawValue.lowercased()
                paths[operation.info.path, default: [:]][method] = writer.describe(operation, tag: group.tag)
            }
        }
        var components = writer.sharedComponents()
        components["schemas"] = writer.schemas.components
        let problems = writer.problems + writer.schemas.problems
        guard problems.isEmpty else { throw Defects(problems: problems) }

        let license = ["name": "See the project"]
        let info: JSONObject = [
            "title": "HSMCluster management API", "version": "1", "license": license,
            "description": Self.introduction,
        ]
        let security: [[String: [String]]] = [["certificate": []], ["token": []]]
        var document: JSONObject = [
            "openapi": "3.1.0", "info": info, "security": security, "paths": paths, "components": components,
        ]
        document["servers"] = [["url": "/"]]
        document["tags"] = tags.map {
            ["name": $0, "description": Self.tagDescriptions[$0]].compactMapValues { $0 }
        }
        let json = try JSONSerialization.data(
            withJSONObject: document, options: [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes])
        text = String(decoding: json, as: UTF8.self) + "\n"
        tag = "\"" + String(FNV1a.hash(text.utf8), radix: 16) + "\""
    }

    private static let introduction = """
        Every node accepts all requests and forwards them to the leader if necessary. Reads are linearizable \
        unless `consistency=stale` is set. Bodies are JSON; unknown and duplicate fields are rejected. A write \
        can be retried on any node with the same Idempotency-Key and takes effect once. Unknown query \
        parameters are ignored. Future versions may add fields to responses.
        """

    private static let tagDescriptions = [
        "Cards": """
        The card update protocol. The client communicates with the card, and the cluster computes the responses.

        1. Call `beginUpdate`.
        2. Get a challenge from the card and pass it to `answerCard`.
        3. Send `response` to the card, and report the result to `reportCard` with the `attempt` number. If the \
        card responds to `challenge` for mutual authentication, send its response as `proof`.
        4. If the card rejected the response, return to step 2, which uses the next candidate key. Stop if the \
        card's record is `stuck`; an operator must check it.
        5. If the card accepted the response and its record no longer has an `update`, the update is complete.
        6. Otherwise, call `getNewCardKey` with the same `attempt` and write the key to the card. If `form` is \
        `apdu`, send `value` unchanged. Return to step 2 to verify the new key.

        After any interruption, restart from step 1.
        """
    ]
}
