// The same keys and the same calls through everything that people put between an application and a token: nothing (the
// limit), our provider over TLS and over shared memory, p11-kit's server, and HAProxy before two of those. Each
// round measures all of them one after the other, and ratios are made within a round, so that whatever else the machine
// does meets them alike.

import ChildProcess
import Foundation
import Glibc

struct SideBySide {
    let context: SuiteContext
    private static let operations: [KeyOperation] = [.rsa2048, .p256, .cmac, .derive]

    private enum Way: CaseIterable {
        case direct, verified, network, three, one, remoting, balanced

        var name: String {
            switch self {
            case .direct: "SoftHSM directly"
            case .verified: "SoftHSM directly, with identity read"
            case .network: "network (TLS)"
            case .one: "shared memory, 1 token host"
            case .three: "shared memory, 3 token hosts"
            case .remoting: "p11-kit server"
            case .balanced: "HAProxy, 2 p11-kit servers"
            }
        }
    }

    func measure(_ cluster: BenchCluster) async throws -> BenchReport.Section {
        var section = BenchReport.Section(
            name: "provider", title: "The provider compared with direct use of SoftHSM",
            method: """
                Operations per second, median and range of \(context.rounds) rounds of \
                \(figure(context.seconds)) s; in each round every configuration is measured once. All \
                results of deterministic operations are compared. '–': p11-kit's protocol does not support \
                the mechanism. 'derive' is C_DeriveKey, reading the value, and C_DestroyObject. In the \
                ratios, 'network' is a remote client of a three-node cluster on loopback, and 'provider' is \
                shared memory. A token host verifies the key's handle with one C_GetAttributeValue after \
                each MAC or derivation, and verifies a signature in software instead. 'With identity read' \
                makes that read directly, and is the upper bound for MACs and derivations. With 8 threads, \
                the cluster can exceed it where SoftHSM's locks limit a single process.
                """)
        let operations = Self.operations
        let remote = try context.remoteProvider(cluster, for: operations)
        let hsms = try ModelledHSMs(["hsm-a", "hsm-b", "hsm-c"], context.programs, isModelled: false) {
            try $0.makeKeys(for: operations)
        }
        var rivals: Rivals?
        do {
            try await hsms.start()
            if context.scope != .gate { rivals = try? await Rivals(context, hsms) }
            try await fill(&section, hsms, remote, rivals)
        } catch {
            rivals?.stop()
            await hsms.end()
            throw error
        }
        rivals?.stop()
        await hsms.end()
        return section
    }

    private func fill(
        _ section: inout BenchReport.Section, _ hsms: ModelledHSMs, _ remote: DrivenModule, _ rivals: Rivals?
    ) async throws {
        let direct = hsms.hsms[0]
        let ways = context.scope == .gate ? [.direct, .network, .three] : Way.allCases
        let provider = DrivenModule(
            name: "provider", module: context.programs.provider,
            environment: ["HSMCLUSTER_PROVIDER_CONF": hsms.folder + "/provider.conf"])
        var table = BenchReport.Table(columns: ["operation", "threads"] + ways.map(\.name))
        for threads in context.scope == .gate ? [1] : [1, 8] {
            for operation in Self.operations {
                context.progress("\(operation.rawValue), \(threads) threads")
                var figures: [Way: [Double]] = [:]
                for _ in 0..<context.rounds {
                    for way in ways {
                        var target: DrivenModule
                        switch way {
                        case .direct, .verified:
                            target = DrivenModule(
                                name: way.name, module: context.programs.softHSM,
                                environment: direct.environment, pinFile: direct.pinFile)
                            if way == .verified { target.driveOptions.append("--verify-handles") }
                        case .network: target = remote
                        case .one:
                            try hsms.publish(first: 1, operations: Self.operations)
                            target = provider
                        case .three:
                            try hsms.publish(operations: Self.operations)
                            target = provider
                        case .remoting, .balanced:
                            guard operation == .rsa2048 || operation == .p256, let rivals else { continue }
                            target = P11KitServer.client(
                                of: way == .remoting ? rivals.first : rivals.balanced, pinFile: direct.pinFile
                            )
                        }
                        figures[way, default: []].append(
                            try await context.drive(target, operation.rawValue, threads: threads).perSecond)
                    }
                }
                table.rows.append(
                    [operation.rawValue, "\(threads)"]
                        + ways.map { way in figures[way].map(figureWithRange) ?? "–" })
                judge(&section, operation, threads, figures)
            }
        }
        section.tables.append(table)
    }

    private func judge(
        _ section: inout BenchReport.Section, _ operation: KeyOperation, _ threads: Int,
        _ figures: [Way: [Double]]
    ) {
        let goals: [KeyOperation: Double] =
            threads == 1
            ? [.rsa2048: 0.9, .p256: 0.43, .cmac: 0.21, .derive: 0.35]
            : [.rsa2048: 0.9, .p256: 0.365, .cmac: 0.38, .derive: 0.61]
        guard let direct = figures[.direct], let three = figures[.three], let network = figures[.network]
        else { return }
        let load = "\(operation.rawValue), \(threadCount(threads))"
        section.ratios += [
            .init("\(load): network / SoftHSM", of: zip(network, direct).map(/), goal: goals[operation]),
            .init("\(load): provider / SoftHSM", of: zip(three, direct).map(/)),
        ]
        if let verified = figures[.verified] {
            section.ratios += [
                .init("\(load): SoftHSM with identity read / SoftHSM", of: zip(verified, direct).map(/)),
                .init("\(load): network / SoftHSM with identity read", of: zip(network, verified).map(/)),
            ]
        }
        if threads == 1, operation == .p256, let one = figures[.one] {
            section.ratios.append(
                .init(
                    "cost of failover (\(operation.rawValue), 1 thread: 1 token host / 3)",
                    of: zip(one, three).map { $0 / $1 }, isMost: true))
        }
    }
}

/// p11-kit's servers, and HAProxy before them.
private final class Rivals {
    let first: String
    let balanced: String
    private var processes: [ChildProcess] = []

    init(_ context: SuiteContext, _ hsms: ModelledHSMs) async throws {
        let folder = hsms.folder
        first = folder + "/p11-1"
        balanced = folder + "/p11-balanced"
        for (index, hsm) in hsms.hsms.prefix(2).enumerated() {
            processes.append(
                try P11KitServer.start(
                    at: "\(folder)/p11-\(index + 1)", module: context.programs.softHSM,
                    environment: hsm.environment))
        }
        let settings = """
            defaults
              mode tcp
              timeout connect 2s
              timeout client 60s
              timeout server 60s
            frontend applications
              bind unix@\(balanced)
              default_backend daemons
            backend daemons
              server a unix@\(folder)/p11-1
              server b unix@\(folder)/p11-2

            """
        try Data(settings.utf8).write(to: URL(filePath: folder + "/haproxy.cfg"))
        processes.append(
            try ChildProcess(
                "/usr/sbin/haproxy", ["-db", "-f", folder + "/haproxy.cfg"], output: .discarded,
                errorOutput: .discarded))
        for _ in 0..<200 where access(balanced, F_OK) != 0 {
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    func stop() {
        for process in processes { process.send(SIGTERM) }
        for process in processes { process.wait() }
    }
}
