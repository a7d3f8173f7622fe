import ArgumentParser
import CProcess
import ClusterConfiguration
import ClusterModel
import Coordinator
import Dispatch
import EtcdClient
import Glibc
import Logging
import ManagementAPI
import ManagementModel
import NIOCore
import ServiceLifecycle
import SystemdNotify

// The coordinator node as a process: reads its configuration, opens its state, and runs until it is told to
// stop. Whatever is wrong at the start is one line on stderr that says what to do, and exit code 78 (EX_CONFIG) or
// 74 (EX_IOERR), so that a service manager can tell a mistake from a crash.

struct NodeProgram: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run the node.",
        discussion: """
            The node replicates the catalog, starts one hsmtokend per endpoint and serves the management \
            API over HTTPS. It runs in the foreground and logs to the journal under systemd, or otherwise \
            to stderr.

            Examples:
              hsmclusterd --init --config node.yaml --cluster production --node 1 --hosts 10.0.0.1 10.0.0.2 10.0.0.3
              hsmclusterd --config node.yaml --check
              hsmclusterd --config node.yaml
            """)

    @Option(name: .customLong("config"), help: "The node's configuration file (YAML).")
    var configurationFile: String

    @Option(help: "The token host program (default: hsmtokend next to this program).")
    var tokenHostProgram: String?

    @Option(
        help: ArgumentHelp(
            """
            The socket through which a service manager starts token hosts (default: run them as child \
            processes).
            """,
            valueName: "socket"))
    var tokenHostSocket: String?

    @Flag(help: "Check the configuration, certificates and key, then exit.")
    var check = false

    @OptionGroup(title: "Initial configuration") var first: InitialOptions

    func validate() throws {
        guard !first.initialize || !check && tokenHostProgram == nil && tokenHostSocket == nil else {
            throw ValidationError("--init cannot be combined with --check or the token host options.")
        }
    }

    func run() async throws {
        // A node holds key components, card keys and passwords.
        if CProcess_forbid_dumps() != 0 { throw Self.fail("cannot disable core dumps", code: EX_OSERR) }
        if first.initialize { return try first.write(to: configurationFile) }
        let configuration: NodeConfiguration
        do {
            configuration = try NodeConfiguration.load(file: configurationFile)
        } catch {
            throw Self.fail("\(error)", code: EX_CONFIG)
        }
        if check {
            do {
                try configuration.checkStart()
                try ManagementServer.check(Self.api(configuration))
            } catch {
                throw Self.fail("\(error)", code: EX_CONFIG)
            }
            if let problem = configuration.connectionProblem() { throw Self.fail(problem, code: EX_CONFIG) }
            for warning in configuration.loopbackWarnings() { print("warning: \(warning)") }
            print("\(configurationFile): valid")
            return
        }
        // Half of the processors are left to consensus, disks and token hosts.
        NIOSingletons.groupLoopCountSuggestion = max(1, Int(sysconf(Int32(_SC_NPROCESSORS_ONLN))) / 2)
        // Other users must not read the state.
        umask(0o077)
        Self.raiseDescriptorLimit()
        Self.limitRetainedMemory()
        LogOutput.bootstrap(level: configuration.logLevel.logging, identifier: "hsmclusterd")
        var logger = Logger(label: "hsmclusterd")
        logger[metadataKey: "node"] = "\(configuration.node)"
        for warning in configuration.loopbackWarnings() { logger.warning("\(warning)") }
        do {
            try await serve(configuration, logger)
        } catch let error as CoordinatorError {
            throw Self.fail(error.description, code: EX_CONFIG)
        } catch {
            throw Self.fail("\(error)", code: EX_IOERR)
        }
    }

    private func serve(_ configuration: NodeConfiguration, _ logger: Logger) async throws {
        let notifier = SystemdNotifier()
        let program = tokenHostProgram ?? Self.besideThisProgram("hsmtokend")
        let etcd = configuration.etcd.map {
            EtcdClient($0, cluster: configuration.cluster, node: configuration.node)
        }
        let coordinator = try Coordinator(
            configuration: configuration, tokenHostProgram: program, tokenHostSocket: tokenHostSocket,
            etcd: etcd, logger: logger)
        let server = try ManagementServer(
            configuration: Self.api(configuration), service: coordinator.service.hashingPasswords(),
            logger: logger,
            onListening: { _ in coordinator.afterConnecting { notifier.ready() } })
        try coordinator.start { summary in notifier.status(summary.statusLine) }
        coordinator.followCertificates { try server.reloadIdentity() }
        logger.info(
            "node started",
            metadata: [
                "version": "\(SoftwareVersion.current)", "peers": "\(configuration.peerListener)",
                "api": "\(configuration.apiListener)",
                "applications": configuration.isWitness
                    ? "off" : "\(configuration.applicationListener.map(\.description) ?? "off")",
            ])
        notifier.startWatchdog { coordinator.isResponsive }
        var services = ServiceGroupConfiguration(
            services: [.init(service: server)], gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
        // Requests under way are answered; one that hangs must not keep the node from closing its stores.
        services.maximumGracefulShutdownDuration = .seconds(8)
        let group = ServiceGroup(configuration: services)
        defer {
            notifier.stopping()
            notifier.stopWatchdog()
            // Token hosts go on, and the next node process finds them. Only where they are part of a service of
            // systemd, which kills what is left of it, they have to end first: a module that is killed in a call may
            // leave a session open on its HSM.
            coordinator.stop(stopTokenHosts: notifier.isActive && tokenHostSocket == nil)
            logger.info("node stopped")
        }
        try await group.run()
    }

    private static func api(_ configuration: NodeConfiguration) -> ManagementServerConfiguration {
        var apiConfiguration = ManagementServerConfiguration(
            cluster: configuration.cluster, host: configuration.apiListener.host,
            port: configuration.apiListener.port, authorityFile: configuration.tls.authority,
            certificateFile: configuration.tls.certificate, keyFile: configuration.tls.key)
        apiConfiguration.allowsTLS12 = configuration.allowsTLS12
        apiConfiguration.requestDeadline = configuration.deadlines.generation + .seconds(10)
        apiConfiguration.revealers = Set(configuration.revealers)
        apiConfiguration.mayImportMasterKeys = { configuration.mayImportMasterKeys($0) }
        apiConfiguration.requestsPerSecond = configuration.requestsPerSecond
        apiConfiguration.bootstrap = Set(configuration.bootstrap ?? [])
        apiConfiguration.passphraseFile = configuration.tls.passphraseFile
        return apiConfiguration
    }

    /// Each application costs several descriptors here and in the token hosts, which inherit the limit.
    private static func raiseDescriptorLimit() {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        guard getrlimit(resource, &limit) == 0 else { return }
        limit.rlim_cur = max(limit.rlim_cur, min(limit.rlim_max, 131_072))
        setrlimit(resource, &limit)
    }

    /// By default, glibc raises both thresholds to the largest block ever freed, and each of eight arenas per
    /// processor then keeps that much unused memory.
    private static func limitRetainedMemory() {
        mallopt(M_MMAP_THRESHOLD, 1 << 20)
        mallopt(M_TRIM_THRESHOLD, 2 << 20)
        mallopt(M_ARENA_MAX, Int32(sysconf(Int32(_SC_NPROCESSORS_ONLN))))
    }

    static func fail(_ message: String, code: Int32) -> ExitCode {
        let line = Array("hsmclusterd: error: \(message)\n".utf8)
        _ = line.withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count) }
        return ExitCode(code)
    }

    private static func besideThisProgram(_ name: String) -> String {
        guard let resolved = realpath("/proc/self/exe", nil) else { return name }
        defer { free(resolved) }
        let path = String(cString: resolved)
        return path.split(separator: "/", omittingEmptySubsequences: false).dropLast().joined(separator: "/")
            + "/" + name
    }
}

extension NodeConfiguration.LogLevel {
    /// The level of swift-log with the same name.
    fileprivate var logging: Logger.Level { Logger.Level(rawValue: rawValue) ?? .info }
}
