// Token hosts without a cluster, for whatever program one wants to measure or profile with the provider.

import ArgumentParser
import Dispatch
import Foundation
import Glibc
import Synchronization

struct HSMsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hsms",
        abstract: "Serve SoftHSM tokens with the keys for 'drive' until interrupted.",
        discussion:
            "Prints the environment variables that applications need to use them through the provider.")

    @Option(help: "The number of tokens, each a copy of the first.")
    var count = 3
    @Option(help: "Commands for the fault module, such as 'latency 1'; default: SoftHSM at full speed.")
    var orders: String?
    @Option(help: "The directory with the programs; default: the directory of this program.")
    var bin: String?
    @Option(help: "The provider, if it is not in --bin.")
    var provider: String?

    func validate() throws {
        guard (1...64).contains(count) else { throw ValidationError("--count must be 1 to 64.") }
    }

    func run() async throws {
        signal(SIGINT, SIG_IGN)
        signal(SIGTERM, SIG_IGN)
        let programs = try BenchPrograms.find(bin: bin, provider: provider)
        let names = (1...count).map { String(format: "hsm-%02d", $0) }
        let hsms = try ModelledHSMs(names, programs, isModelled: orders != nil) {
            try $0.makeKeys(for: KeyOperation.allCases.filter { $0.keyKind != nil })
        }
        do {
            try await hsms.start()
            for hsm in hsms.hsms { try hsm.order(orders ?? "") }
            try hsms.publish(operations: KeyOperation.allCases)
            print("export HSMCLUSTER_PROVIDER_CONF=\(hsms.folder)/provider.conf")
            print(
                "# \(programs.provider); the first token alone: SOFTHSM2_CONF=\(hsms.hsms[0].folder)/softhsm2.conf"
            )
            fflush(nil)
            await interrupted()
        } catch {
            await hsms.end()
            throw error
        }
        await hsms.end()
    }

    private func interrupted() async {
        await withCheckedContinuation { (done: CheckedContinuation<Void, Never>) in
            let sources = [SIGINT, SIGTERM].map { DispatchSource.makeSignalSource(signal: $0, queue: .main) }
            let first = FirstCall()
            for source in sources {
                source.setEventHandler {
                    guard first.isFirst() else { return }
                    for source in sources { source.cancel() }
                    done.resume()
                }
                source.activate()
            }
        }
    }

    private final class FirstCall: Sendable {
        private let count = Atomic<Int>(0)
        func isFirst() -> Bool { count.add(1, ordering: .relaxed).oldValue == 0 }
    }
}
