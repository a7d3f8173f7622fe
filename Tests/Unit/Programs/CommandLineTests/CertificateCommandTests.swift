// `hsmcluster certificates`, as docs/operate/certificates.md has it. The commands of the page are run, not copied.

import Foundation
import ManagementFixture
import Repository
import Testing

@Suite struct CertificateCommandTests {
    private static let page = Repository.root
        .appending(path: "docs/operate/certificates.md")

    /// The commands below a heading.
    private func commands(under heading: String) throws -> String {
        let text = try String(contentsOf: Self.page, encoding: .utf8)
        let section = try #require(
            text.components(separatedBy: "\n## ").first { $0.hasPrefix(heading + "\n") })
        let blocks = section.matches(of: /```sh\n([^`]*)```/).map { String($0.output.1) }
        try #require(!blocks.isEmpty)
        return blocks.joined()
    }

    @Test func aFolderIsRejectedAsTheOutputPath() async throws {
        try await with { folder in
            try await run("hsmcluster certificates init production --to .", in: folder)
            try await run("hsmcluster certificates client cms --to .", in: folder, expecting: 64)
            #expect(!FileManager.default.fileExists(atPath: folder + "/..pem"))
        }
    }

    private func with(_ body: (String) async throws -> Void) async throws {
        let folder = NSTemporaryDirectory() + "hsmcluster-certificates-" + UUID().uuidString
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await body(folder)
    }

    @discardableResult
    private func run(_ commands: String, in folder: String, expecting status: Int32 = 0) async throws
        -> CommandResult
    {
        let programs = URL(fileURLWithPath: Command.built("hsmcluster")).deletingLastPathComponent().path
        let result = try await Command.run(
            "/bin/bash", ["-euc", "umask 022; cd '\(folder)'; " + commands],
            environment: ["PATH": "\(programs):/usr/bin:/bin", "HOME": folder])
        #expect(result.status == status, "\(commands): \(result.standardOutput)\(result.standardError)")
        return result
    }

    private func mode(_ file: String) throws -> Int? {
        try FileManager.default.attributesOfItem(atPath: file)[.posixPermissions] as? Int
    }

    private let verify = "openssl verify -CAfile ca.pem node-1.pem payments.pem"

    @Test func thePageMakesCertificatesAndTheirKeysAreTheOwners() async throws {
        try await with { folder in
            let made = try await run(try commands(under: "Issue certificates"), in: folder)
            #expect(made.standardOutput.contains("node-1.pem, node-1.key: node 1, until "))
            try await run(verify, in: folder)
            let names = try await run("openssl x509 -noout -ext subjectAltName -in node-1.pem", in: folder)
            #expect(
                names.standardOutput.contains(
                    "URI:hsmcluster://production/node/1, IP Address:10.0.0.1, DNS:hsm1.example.org"))
            for name in ["ca", "node-1", "payments"] {
                #expect(try mode("\(folder)/\(name).key") == 0o600)
                #expect(try mode("\(folder)/\(name).pem") == 0o644)
            }
            // Nothing is written over, and a refusal leaves nothing behind.
            let before = try Data(contentsOf: URL(filePath: folder + "/ca.key"))
            for again in ["init production", "node 1 10.0.0.1", "client payments"] {
                let refused = try await run("hsmcluster certificates " + again, in: folder, expecting: 64)
                #expect(refused.standardError.contains("already exists"))
            }
            try await run("rm node-1.key; hsmcluster certificates node 1 10.0.0.1", in: folder, expecting: 64)
            #expect(!FileManager.default.fileExists(atPath: folder + "/node-1.key"))
            #expect(try Data(contentsOf: URL(filePath: folder + "/ca.key")) == before)
        }
    }

    @Test func certificatesOfOpenSSLAreRenewedAndTheAuthorityIsChanged() async throws {
        try await with { folder in
            try await run(try commands(under: "Use your own CA"), in: folder)
            try await run(verify, in: folder)
            let print = """
                openssl x509 -noout -pubkey -ext subjectAltName -in node-1.pem
                openssl x509 -noout -ext extendedKeyUsage -in node-1.pem
                """
            let before = try await run(print, in: folder).standardOutput
            try await run("chmod 640 node-1.pem", in: folder)
            try await run(try commands(under: "Renew certificates"), in: folder)
            try await run(verify, in: folder)
            #expect(try await run(print, in: folder).standardOutput == before)
            #expect(try mode(folder + "/node-1.pem") == 0o640)

            try await run(try commands(under: "Rotate the CA"), in: folder)
            try await run(verify, in: folder, expecting: 2)
            for authority in ["both.pem", "new/ca.pem"] {
                try await run(verify.replacing("ca.pem", with: authority), in: folder)
            }
            #expect(try mode(folder + "/new/ca.key") == 0o600)
        }
    }

    @Test(arguments: [
        "init 'two words'", "init production --days 0", "node 1", "node 0 10.0.0.1", "node 1 10.0.0.1:7100",
        "client 'a b'",
        "client anna", "renew nothing.pem", "renew /dev/null",
    ])
    func whatCannotBeMeantIsRefusedAndWritesNothing(arguments: String) async throws {
        try await with { folder in
            let refused = try await run("hsmcluster certificates " + arguments, in: folder, expecting: 64)
            #expect(!refused.standardError.isEmpty && refused.standardOutput.isEmpty)
            #expect(try FileManager.default.contentsOfDirectory(atPath: folder).isEmpty)
        }
    }
}
