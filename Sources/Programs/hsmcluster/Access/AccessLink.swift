// `hsmcluster accounts link`: a way into the console for people who have nothing but a browser.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Access {
    /// `hsmcluster accounts link`.
    struct Link: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create a single-use sign-in link for the console.",
            discussion: """
                Use this for people who have no certificate or command line. The link is shown only once. \
                The first person to open it is signed in to the account for up to twelve hours.

                Example:
                  hsmcluster accounts link alice --minutes 30
                """)

        @Argument(help: "The account name.")
        var name: String

        @Option(help: "The validity period in minutes, 1 to 1440.")
        var minutes: Int64 = 60

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        private struct Answer: Encodable {
            var name: String
            var link: String
            var expiresAt: String
        }

        func validate() throws {
            guard (1...1_440).contains(minutes) else { throw ValidationError("--minutes must be 1 to 1440.") }
        }

        func run() async throws {
            let id = request.idOrNew
            let body = IssueToken(comment: AccessLimits.signInLinkComment, seconds: minutes * 60)
            try await options.perform { client throws(ManagementClientError) in
                let issued = try await client.call(API.issueToken, name, body: body, requestID: id)
                let nodes = try await client.call(API.listNodes)
                let node =
                    nodes.first { $0.state == .alive && $0.api != nil } ?? nodes.first { $0.api != nil }
                let link = "\(node?.api ?? "")/console#/sign-in?token=\(issued.token)"
                if options.output == .json {
                    return Output.json(Answer(name: name, link: link, expiresAt: issued.expiresAt))
                }
                print(link)
                Terminal.note("The link signs in \(name) once and expires at \(issued.expiresAt).")
            }
        }
    }
}
