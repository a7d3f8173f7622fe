// Availability and conditions as `status` and `doctor` print them.

import ManagementModel

extension ClusterAvailability {
    var text: String {
        [
            ("Applications can use keys:", useKeys), ("Keys can be created:      ", createKeys),
            ("The next failure stops:   ", nextFailure),
        ]
        .map { "\($0) \($1.state). \($1.detail)".printable }.joined(separator: "\n")
    }
}

extension Condition {
    var paragraph: String {
        let effects = consequences.map { "  - \($0.effect); \($0.remedy)" }
        return (["\(severity.rawValue): \(text)"] + effects).map(\.printable).joined(separator: "\n")
    }
}
