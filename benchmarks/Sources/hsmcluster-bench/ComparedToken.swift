import Foundation
import Glibc

// One side of `compare`, from the first login to the removal of its keys.

final class ComparedToken {
    let token: TokenDescription
    /// No further login may be attempted, because it could lock the token.
    private(set) var isPINRejected = false
    private var module: DrivenModule
    private let isCluster: Bool
    private var mayHaveKeys = false

    init(_ module: DrivenModule, isCluster: Bool) throws {
        do { token = try module.describe() } catch { throw Self.reworded(error, isCluster: isCluster) }
        self.module = module
        self.isCluster = isCluster
        // The partition is searched for only once. Unlike an HSM's slot number, its number never changes.
        if isCluster, module.token == nil { self.module.token = "pkcs11:slot-id=\(token.slot)" }
        printProgress("\(module.name): using token '\(token.label.printable)'")
    }

    func makeKey(for operation: KeyOperation) throws {
        if Interruption.isRequested { throw CancellationError() }
        mayHaveKeys = true
        let output: String
        do { output = try module.run("make-keys", ["--operation", operation.rawValue]) } catch {
            throw noted(error)
        }
        guard !output.contains("skipped \(module.labelPrefix ?? "")") else {
            throw BenchError(description: "\(module.name): \(output); choose other --operations")
        }
        printProgress(output)
    }

    /// Measures for longer if the calls are so slow that none was counted.
    func measure(_ operation: KeyOperation, threads: Int, seconds: Double) async throws -> LatencyRecord {
        for factor: Double in [1, 4, 16] {
            let record = try await drive(operation, threads: threads, seconds: factor * seconds)
            if record.count > 0 { return record }
        }
        throw BenchError(
            description: "\(module.name): no call completed during the measurement; raise --seconds")
    }

    private func drive(_ operation: KeyOperation, threads: Int, seconds: Double) async throws -> LatencyRecord
    {
        do {
            return try await module.drive(operation.rawValue, seconds: seconds, ["--threads", "\(threads)"]) {
                process in
                while process.isRunning {
                    if Interruption.isRequested { process.send(SIGTERM) }
                    try await Task.sleep(for: .milliseconds(50))
                }
            }
        } catch {
            throw noted(error)
        }
    }

    /// Returns the problem, if keys may remain.
    func removeKeys() -> String? {
        guard mayHaveKeys else { return nil }
        do {
            if isPINRejected { throw BenchError(description: "the PIN was rejected") }
            printProgress(try module.run("remove-keys", []))
            return nil
        } catch {
            return
                "the keys were not removed (\(error)); run 'hsmcluster-bench remove-keys --module \(module.module) "
                + "--label-prefix \(module.labelPrefix ?? "")' with the --token and --pin-file of the \(module.name)"
        }
    }

    private func noted(_ error: any Error) -> BenchError {
        if "\(error)".contains("CKR_PIN_") { isPINRejected = true }
        return Self.reworded(error, isCluster: isCluster)
    }

    /// A subcommand names its own options, which `compare` spells differently for the cluster.
    private static func reworded(_ error: any Error, isCluster: Bool) -> BenchError {
        let text = "\(error)"
        return BenchError(
            description: isCluster ? text.replacing(/--(token|pin-file)/) { "--cluster-\($0.1)" } : text)
    }
}
