// The stream of events as curl and a reader that sleeps see it.

import ClusterModel
import Foundation
import ManagementFixture
import ManagementModel
import Testing
import TransportSecurity

@Suite(.serialized) struct EventTests {
    /// What curl reads of the stream until it has seen `words`, or a minute is over.
    private func read(
        _ server: RunningServer, _ certificate: TransportIdentity, until words: [String],
        file: String = "$(mktemp)"
    ) async throws -> String {
        let conditions = words.map { "grep -qF '\($0)' \"$f\"" }.joined(separator: " && ")
        let script = """
            f=\(file); curl -sN --cacert \(certificate.authorityPath) --cert \(certificate.certificateChainPath) \
            --key \(certificate.privateKeyPath) \(server.url)/v1/events > "$f" & reader=$!
            for _ in $(seq 550); do if \(conditions); then break; fi; sleep 0.1; done
            kill -KILL $reader; cat "$f"; rm "$f"
            """
        return try await Command.run("/bin/bash", ["-c", script]).standardOutput
    }

    @Test func theStreamBeginsWithTheStatusAndGoesOnWithTheLoadAndSignsOfLife() async throws {
        try await RunningServer.with(ScriptedCluster()) { server, certificates in
            let text = try await read(
                server, certificates.client, until: ["event: load", "event: status", "\n:"])
            #expect(text.hasPrefix("event: status\ndata: {") || text.hasPrefix("event: load"))
            let events = text.components(separatedBy: "\n\n")
            let status = try #require(events.first { $0.hasPrefix("event: status\ndata: ") })
            let json = Data(status.dropFirst("event: status\ndata: ".count).utf8)
            #expect(try JSONDecoder().decode(ClusterStatus.self, from: json).cluster == "local")
            let load = try #require(events.first { $0.hasPrefix("event: load\ndata: ") })
            let report = try JSONDecoder().decode(
                LoadReport.self, from: Data(load.dropFirst("event: load\ndata: ".count).utf8))
            #expect(report.endpoints.map(\.outstanding) == [2])
        }
    }

    @Test func aChangeIsSeenWithoutAsking() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) { server, certificates in
            let file = NSTemporaryDirectory() + "events-" + UUID().uuidString
            async let text = read(
                server, certificates.client, until: [#""state":"done""#, "event: operation", "later"],
                file: file)
            for _ in 0..<500 where FileManager.default.contents(atPath: file)?.isEmpty ?? true {
                try await Task.sleep(for: .milliseconds(100))
            }
            let made = try await Curl.post(
                server.url + "/v1/master-keys", certificates.client,
                #"{"algorithm":"aes256","comment":"later"}"#)
            #expect(made.status == 201)
            #expect(try await text.contains(#""state":"done""#))
        }
    }

    @Test func aReaderThatSleepsIsDroppedAndItsPlaceIsFree() async throws {
        let cluster = ScriptedCluster()
        try await RunningServer.with(cluster) {
            $0.maximumStreams = 1
            $0.streamPatience = .seconds(1)
        } _: { server, certificates in
            let certificate = certificates.client
            let options =
                "-sN --cacert \(certificate.authorityPath) --cert \(certificate.certificateChainPath) --key \(certificate.privateKeyPath)"
            // The reader is stopped once its stream has begun, and keeps the connection.
            let script = """
                file=$(mktemp); setsid curl \(options) \(server.url)/v1/events >"$file" &
                until [[ -s $file ]]; do sleep 0.1; done
                kill -STOP $!; rm "$file"; printf %s $!
                """
            let started = try await Command.run("/bin/bash", ["-c", script])
            let sleeper = try #require(Int32(started.standardOutput))
            defer { kill(sleeper, SIGKILL) }
            #expect(try await Curl.call(server.url + "/v1/events", certificate).problem?.code == .busy)
            let filling = Task {
                var round = 0
                while !Task.isCancelled {
                    round += 1
                    await cluster.setTokenLabel(String(repeating: "\(round % 10)", count: 4_000_000))
                    try await Task.sleep(for: .milliseconds(200))
                }
            }
            var status = 503
            for _ in 0..<200 where status != 200 {
                let answer = try await Curl.call(
                    server.url + "/v1/events", certificate, "--max-time", "1", "--output", "/dev/null",
                    "--dump-header", "-")
                status = answer.status
            }
            filling.cancel()
            #expect(status == 200)
        }
    }
}
