import ClusterConfiguration
import ClusterModel
import Glibc
import KeyCatalog
import Logging
import ManagementModel
import NodeCore
import Synchronization
import TokenHostLink

// How the first administrator gets in. There is no default password: where no configuration names a certificate, the
// leader makes a token by chance, which lies in its state directory and is good for an hour, until somebody has used
// one.

/// What a new cluster needs before anybody may change it. Called with every tick of the node.
final class FirstAdministrator: Sendable {
    static let fileName = "enrolment-token"
    private static let seconds: Int64 = 3_600
    /// How long to wait after a failure.
    private static let pause = Duration.seconds(1)

    private let configuration: NodeConfiguration
    private let logger: Logger
    private let run = SingleRun()
    /// Whether the file may be there; it goes as soon as there is an administrator.
    private let mayHaveFile = Mutex(true)

    init(configuration: NodeConfiguration, logger: Logger) {
        self.configuration = configuration
        self.logger = logger
    }

    private var file: String { configuration.stateDirectory + "/" + Self.fileName }

    /// What the leader has to do, if anything.
    private func duty(_ node: Node) -> AccessCommand.Kind? {
        let (access, now) = (node.catalog.access, Clock.moment.wallClock)
        guard node.isLeader, !access.hasAdministrator else { return nil }
        if configuration.bootstrap != nil { return access.rules.isClosed ? nil : .close }
        // A cluster from before accounts goes on as it was, until somebody makes an administrator.
        guard access.rules.isClosed || node.catalog.keyStores.isEmpty else { return nil }
        if let enrolment = access.rules.enrolment, enrolment.expiresAt > now { return nil }
        return .openEnrolment
    }

    func consider(_ node: Node, _ ask: @escaping @Sendable (AccessCommand) async -> Bool) {
        if node.catalog.access.hasAdministrator { removeFile() }
        guard let duty = duty(node) else { return }
        run.begin {
            let isDone = duty == .close ? await ask(.close) : await self.open(ask)
            if !isDone { try? await Task.sleep(for: Self.pause) }
        }
    }

    private func removeFile() {
        let isFirst = mayHaveFile.withLock { mayHave in
            defer { mayHave = false }
            return mayHave
        }
        if isFirst { unlink(file) }
    }

    private func open(_ ask: (AccessCommand) async -> Bool) async -> Bool {
        let token = TokenValue(
            bytes: Identifier128.fresh().bytes + Identifier128.fresh().bytes)
        do {
            // First the file: a token that the cluster knows and nobody else would be of no use.
            try SystemFile.write(Array("\(token.text)\n".utf8), to: file, durably: true)
        } catch {
            logger.error("the enrolment token cannot be written to \(file): \(error)")
            return false
        }
        mayHaveFile.withLock { $0 = true }
        let end = Clock.moment.wallClock + Self.seconds
        let isOpen = await ask(
            .openEnrolment(hash: token.hash, node: configuration.node, expiresAt: end))
        guard isOpen else { return false }
        logger.notice(
            """
            the cluster has no administrator yet: run 'hsmcluster accounts enrol NAME --enrolment-file \
            \(file)'; the token in that file is replaced every hour
            """)
        return true
    }
}

extension AccessCommand {
    fileprivate enum Kind { case close, openEnrolment }
}
