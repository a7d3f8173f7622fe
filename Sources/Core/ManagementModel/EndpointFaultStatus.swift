// The API's description of an HSM that has computed wrong results.

package struct EndpointFaultStatus: Hashable, Sendable, Codable {
    package var reason: String
    package var suspectSince: String?
    package var detectedAt: String
    package var keys: [String]
    package var cards: [String]

    package init(reason: String, suspectSince: String?, detectedAt: String, keys: [String], cards: [String]) {
        self.reason = reason
        self.suspectSince = suspectSince
        self.detectedAt = detectedAt
        self.keys = keys
        self.cards = cards
    }
}

extension EndpointFaultStatus: DocumentedType {
    package static let schema: [SchemaNote] = [
        "Why an endpoint was taken out of service for wrong results.",
        .member(
            "suspectSince", "When it last passed a known-answer test. Absent if it never has.", .dateTime),
        .member("detectedAt", "When the fault was detected.", .dateTime),
        .member("keys", "Up to 32 keys of disputed or unchecked results in that period."),
        .member("cards", "Up to 32 cards of those results."),
    ]
}
