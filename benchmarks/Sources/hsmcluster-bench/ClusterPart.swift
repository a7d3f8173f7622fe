// What a whole cluster does: keys of cards over HTTP, and what it costs while nothing happens.

import ClusterModel
import Foundation
import Glibc
import ManagementClient
import ManagementModel

struct ClusterPart {
    let context: SuiteContext

    // MARK: - Derivations

    func derivations(_ cluster: BenchCluster) async throws -> BenchReport.Section {
        var section = BenchReport.Section(
            name: "derive", title: "Card key derivation over HTTP",
            method: """
                POST /v1/diversifications with TLS and a client certificate, one card per request, 16 clients, all \
                nodes. The three nodes, their nine token hosts and the clients share this machine. The second table \
                derives the same keys, with their values, from the same master key: 100 cards per request, and \
                C_DeriveKey through the provider; median of \(context.rounds) interleaved rounds.
                """)
        let key = try await cluster.withClient(except: nil) { client in
            try await client.call(API.listMasterKeys).first { $0.active }
        }
        guard let label = key?.label else { throw BenchError(description: "the cluster has no master key") }
        var table = BenchReport.Table(columns: ["method", "per second", "p50 ms", "p99 ms"])
        let accesses = (1...3).map { cluster.access(startingAt: $0) }
        var speeds: [Double] = []
        for method in [DiversificationMethod.an10922, .sp800108CMAC, .ecbEncryptData] {
            context.progress("derivations, \(method.rawValue)")
            let (record, _) = await ControlLoad.run(
                .write, clients: 16, seconds: context.seconds * 2, first: 0
            ) { try DerivationClient(accesses[$0 % 3], master: label, method) }
            guard record.failed == 0 else { throw BenchError(description: "\(record.failures)") }
            speeds.append(record.perSecond)
            table.rows.append([
                method.rawValue, figure(record.perSecond), figure(record.percentile(50)),
                figure(record.percentile(99)),
            ])
        }
        section.tables.append(table)
        section.ratios.append(
            .init("derivations a second over HTTP, 16 clients", of: [speeds.max() ?? 0]))
        try await compareLists(&section, cluster, label)
        return section
    }

    /// Many keys in one request beside an application's own calls.
    private func compareLists(
        _ section: inout BenchReport.Section, _ cluster: BenchCluster, _ label: String
    ) async throws {
        let provider = DrivenModule(
            name: "provider", module: context.programs.provider,
            environment: ["HSMCLUSTER_PROVIDER_CONF": cluster.directory + "/client/provider.conf"],
            pinFile: cluster.directory + "/secrets/application.pin", key: label)
        let accesses = (1...3).map { cluster.access(startingAt: $0) }
        // Long enough for several lists of each client.
        let seconds = context.seconds * 4
        var (ours, theirs): ([Double], [Double]) = ([], [])
        for round in 0..<context.rounds {
            context.progress(
                "derivations in batches and through the provider, \(round + 1) of \(context.rounds)")
            let (record, _) = await ControlLoad.run(
                .write, clients: 16, seconds: seconds, first: round * 1_000_000
            ) {
                try DerivationClient(
                    accesses[$0 % 3], master: label, .ecbEncryptData, items: Self.items, reveals: true)
            }
            guard record.failed == 0 else { throw BenchError(description: "\(record.failures)") }
            guard record.count >= 16 else {
                throw BenchError(description: "the batches took longer than \(seconds) s")
            }
            ours.append(record.perSecond * Double(Self.items))
            theirs.append(
                try await context.drive(
                    provider, KeyOperation.derive.rawValue, threads: 8, seconds: seconds
                ).perSecond)
        }
        section.tables.append(
            BenchReport.Table(
                columns: ["AES keys by ECB_ENCRYPT_DATA", "keys per second"],
                rows: [
                    ["over HTTP, \(Self.items) per request, 16 clients", figure(median(ours))],
                    ["through the provider, 8 threads", figure(median(theirs))],
                ]))
        section.ratios.append(
            .init(
                "derivations: \(Self.items) a request over HTTP / provider, 8 threads",
                of: zip(ours, theirs).map { $0 / $1 }))
    }

    /// How many cards a list has.
    private static let items = 100

    // MARK: - OpenSSL

    func engine(_ cluster: BenchCluster) -> BenchReport.Section {
        var section = BenchReport.Section(
            name: "engine", title: "A TLS server through OpenSSL's pkcs11 engine",
            method: """
                `openssl s_server` with an RSA-2048 key in SoftHSM, and `openssl s_time -new` against it: full handshakes per \
                second, median of \(context.rounds) interleaved rounds (benchmarks/engine).
                """)
        context.progress("TLS handshakes")
        do {
            let said = try context.run(
                context.repository + "/benchmarks/engine",
                [
                    "--provider", context.programs.provider, "--dir", cluster.directory, "--rounds",
                    "\(context.rounds)", "--port", "\(cluster.basePort + 90)",
                ])
            let lines = said.split(separator: "\n").map { $0.split(separator: " ") }.filter { $0.count == 2 }
            func speeds(_ way: String) -> [Double] {
                lines.filter { $0[0] == way }.compactMap { Double($0[1]) }
            }
            let (direct, ours) = (speeds("SoftHSM"), speeds("provider"))
            section.tables.append(
                BenchReport.Table(
                    columns: ["SoftHSM directly", "provider, 3 token hosts", "provider / SoftHSM"],
                    rows: [
                        [
                            figure(median(direct)), figure(median(ours)),
                            figure(median(zip(ours, direct).map { $0 / $1 })),
                        ]
                    ]))
        } catch {
            section.method += " Not measured here: \(error)"
        }
        return section
    }

    // MARK: - Idle

    func idle(_ cluster: BenchCluster) async throws -> BenchReport.Section {
        let seconds = context.isQuick ? 10 : 30
        context.progress("an idle cluster, \(seconds) s")
        var section = BenchReport.Section(
            name: "idle", title: "An idle cluster",
            method: "Three nodes with three token hosts each and no requests, measured over \(seconds) s. "
                + "The goal applies to the busiest node."
        )
        _ = try await cluster.settled()
        var kinds: [(name: String, processes: [pid_t])] = []
        for name in ["hsmclusterd", "hsmtokend"] { kinds.append((name, try cluster.processes(of: name))) }
        let before = kinds.map { $0.processes.map { ProcessCost(of: $0) } }
        try await Task.sleep(for: .seconds(seconds))
        var table = BenchReport.Table(columns: [
            "program", "processes", "median share of a core", "maximum resident MiB",
        ])
        for (kind, before) in zip(kinds, before) {
            let after = kind.processes.map { ProcessCost(of: $0) }
            let shares = zip(before, after).compactMap { before, after in
                before.flatMap { before in
                    after.map { ($0.processor - before.processor) / Double(seconds) * 100 }
                }
            }
            let memory = after.compactMap { $0?.memory }.max() ?? 0
            table.rows.append([
                kind.name, "\(kind.processes.count)", "\(figure(median(shares))) %", figure(memory),
            ])
            let isNode = kind.name == "hsmclusterd"
            if isNode {
                section.ratios.append(
                    .init("idle node: maximum % of a core", of: [shares.max() ?? 0], goal: 1, isMost: true))
            }
            section.ratios.append(
                .init(
                    isNode ? "idle node: MiB" : "idle token host: MiB", of: [memory],
                    isMost: true))
        }
        section.tables.append(table)
        return section
    }
}
