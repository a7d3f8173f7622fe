// `hsmcluster sessions`: what the token hosts of this machine are doing for applications. Read from the directory that
// the node publishes and from the hosts themselves, so it works without the node, too.

import ArgumentParser
import Foundation
import JournalFile
import OperationWire
import RingLink

/// `hsmcluster sessions`.
struct Sessions: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the local token hosts and their connected applications.",
        discussion: """
            For each endpoint, this shows the state, calls in progress, mean latency and last module error. \
            It then lists each connected application and its failover count. A remote application appears \
            with its certificate name, its address and the process ID of the node that relays its calls.

            The run directory is read from $HSMCLUSTER_PROVIDER_CONF or /etc/hsmcluster/provider.conf, and \
            defaults to /var/lib/hsmcluster/run.

            Examples:
              hsmcluster sessions
              hsmcluster sessions --run-directory /var/lib/hsmcluster/run
            """)

    @Option(
        help: ArgumentHelp(
            "The 'run' subdirectory of the node's state directory. Defaults to the provider's setting.",
            valueName: "folder"), completion: .directory)
    var runDirectory: String?

    @Option(name: .shortAndLong, help: "The output format.")
    var output: OutputFormat = .text

    private struct Host: Encodable {
        var endpoint: String
        var service: String
        var state: String
        var outstanding: UInt32?
        var serviceMicroseconds: UInt64?
        var lastError: String?
        var applications: [Application] = []
    }

    private struct Application: Encodable {
        var process: UInt32
        var user: UInt32
        var loggedIn: String?
        var requests: UInt64
        var sessions: UInt32
        var objects: UInt32
        var streams: UInt32
        var failovers: UInt64
        var remote: String?
    }

    private static let patience: Int64 = 1_000_000_000

    /// Where the provider's configuration says that the node publishes its directory.
    private static var usualDirectory: String {
        let named = ProcessInfo.processInfo.environment["HSMCLUSTER_PROVIDER_CONF"]
        let text = try? TextFile.text(of: named ?? "/etc/hsmcluster/provider.conf")
        for line in (text ?? "").split(separator: "\n") {
            let setting = line.prefix { $0 != "#" }.split(separator: "=", maxSplits: 1).map {
                $0.trimmingCharacters(in: .whitespaces)
            }
            if setting.count == 2, setting[0] == "run-directory" { return setting[1] }
        }
        return "/var/lib/hsmcluster/run"
    }

    func run() throws {
        let runDirectory = runDirectory ?? Self.usualDirectory
        var journal: JournalReader<OperationWire.Directory> = JournalReader()
        journal.update(runDirectory: runDirectory)
        guard let directory = journal.value else {
            CommandFailure.usage(
                "No node has published a directory file in \(runDirectory.printable).",
                whatToDo:
                    "Specify the node's run directory with --run-directory, and run the command as the service user."
            ).report(output)
            throw ExitCode(ExitStatus.usage)
        }
        let hosts = directory.endpoints.map(Self.ask)
        switch output {
        case .json: Output.json(hosts)
        case .text: Self.show(hosts)
        }
    }

    private static func ask(_ endpoint: OperationWire.Directory.Endpoint) -> Host {
        let service =
            switch endpoint.service {
            case .inService: "in service"
            case .standby: "standby"
            case .out: "out of service"
            }
        var host = Host(endpoint: endpoint.name, service: service, state: "no token host")
        guard let client = try? RingClient(path: endpoint.socketPath, deadline: RingClock.now() + patience)
        else { return host }
        let health = client.health
        host.state =
            switch health.state {
            case .notServing: "not serving"
            case .serving: "serving"
            case .stopping: "stopping"
            }
        host.outstanding = health.outstanding
        host.serviceMicroseconds = health.serviceNanoseconds / 1_000
        host.lastError =
            health.lastError == 0 ? nil : "0x" + String(health.lastError, radix: 16, uppercase: true)
        let request = OperationRequest(
            number: 1, session: 0, deadlineMilliseconds: 1_000, operation: .clients)
        guard let bytes = try? request.encode(),
            let answer = try? client.call(bytes, deadline: RingClock.now() + patience),
            let reply = try? OperationReply(decoding: answer), case .bytes(let report) = reply.body,
            let clients = try? ClientReport.decode(report)
        else { return host }
        // This command is one of them.
        host.applications = clients.filter { $0.process != UInt32(getpid()) }.map {
            Application(
                process: $0.process, user: $0.user,
                loggedIn: $0.name.isEmpty ? nil : String(decoding: $0.name, as: UTF8.self),
                requests: $0.requests, sessions: $0.sessions, objects: $0.objects, streams: $0.streams,
                failovers: $0.failovers, remote: $0.origin.isEmpty ? nil : $0.origin)
        }
        return host
    }

    private static func show(_ hosts: [Host]) {
        var table = Table("ENDPOINT", "SERVICE", "TOKEN HOST", "IN PROGRESS", "MEAN TIME", "LAST ERROR")
        for host in hosts {
            table.add(
                host.endpoint, host.service, host.state, host.outstanding.map(String.init) ?? "-",
                host.serviceMicroseconds.map { "\($0) µs" } ?? "-", host.lastError ?? "-")
        }
        print(table.text(otherwise: "There are no endpoints."))
        var applications = Table(
            "ENDPOINT", "PROCESS", "USER ID", "LOGGED IN AS", "REQUESTS", "SESSIONS", "OBJECTS", "STREAMS",
            "FAILOVERS", "REMOTE")
        for host in hosts {
            for one in host.applications {
                applications.add(
                    host.endpoint, "\(one.process)", "\(one.user)", one.loggedIn ?? "-", "\(one.requests)",
                    "\(one.sessions)", "\(one.objects)", "\(one.streams)", "\(one.failovers)",
                    one.remote?.printable ?? "-")
            }
        }
        print("")
        print(applications.text(otherwise: "No application is connected."))
    }
}
