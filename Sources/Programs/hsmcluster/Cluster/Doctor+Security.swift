// The part of `hsmcluster doctor` that compares the nodes' settings and watches the administrators' credentials.

import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Doctor {
    /// Empty for older nodes, and for callers that are neither administrators, auditors nor nodes.
    static func securityFindings(_ answers: [NodeAnswer], _ access: ManagementClientConfiguration) async
        -> [Finding]
    {
        var reviews: [(node: NodeID, review: SecurityReview)] = []
        for answer in answers where answer.status != nil {
            var access = access
            access.nodes = [answer.node.api].compactMap(\.self)
            let review = try? await ManagementClient.with(access) { client throws(ManagementClientError) in
                try await client.call(API.getSecurityReview)
            }
            if let review { reviews.append((answer.node.id, review)) }
        }
        var findings = Set(reviews.flatMap(\.review.warnings)).sorted().map { Finding("access", $0, nil) }
        for name in Set(reviews.flatMap(\.review.settings.keys)).sorted() {
            let values = reviews.compactMap { one in
                one.review.settings[name].map { (node: one.node, value: $0) }
            }
            guard Set(values.map(\.value)).count > 1 else { continue }
            findings.append(
                Finding(
                    "setting \(name)",
                    "it differs between nodes: "
                        + values.map { "node \($0.node): \($0.value)" }.joined(separator: "; "),
                    "Use one value in every node.yaml, and restart the changed nodes one at a time."))
        }
        if let (name, end) = reviews.flatMap(\.review.administrators).max(by: { $0.value < $1.value }),
            Timestamp.seconds(of: end) ?? .max < Int64(Date.now.timeIntervalSince1970)
                + CredentialExpiry.noticeSeconds
        {
            findings.append(
                Finding(
                    "administrators",
                    "the last known credential of an administrator (\(name)) expires on \(end.prefix(10))",
                    "Issue a token with 'hsmcluster accounts token \(name)', or renew the certificate and use it once."
                ))
        }
        return findings
    }
}
