import ChildProcess
import Foundation
import Glibc

// Runs `drive` in several processes, so that no login, handshake or exit of one falls into the measurement of another.

/// Releasing it ends the processes.
final class ClientProcesses {
    private let folder: TemporaryFolder
    private let loggedIn: ProcessBarrier
    private let warmedUp: ProcessBarrier
    private let finished: ProcessBarrier
    private var children: [ChildProcess] = []

    /// Returns when all processes are logged in. They start one by one, so a rejected PIN is tried once.
    init(count: Int, arguments: [String], environment: [String: String] = [:]) throws {
        folder = try TemporaryFolder()
        loggedIn = try ProcessBarrier(.loggedIn, in: folder.path)
        warmedUp = try ProcessBarrier(.warmedUp, in: folder.path)
        finished = try ProcessBarrier(.finished, in: folder.path)
        for barrier in [loggedIn, warmedUp, finished] { barrier.close() }
        for number in 0..<count {
            children.append(
                try ChildProcess(
                    BenchPrograms.own(),
                    arguments + ["--record", "\(folder.path)/\(number)", "--barrier", folder.path],
                    environment: ChildProcess.environment(adding: environment)))
            try awaitAll(at: loggedIn, pollMicroseconds: 2_000)
        }
    }

    deinit {
        for child in children { child.send(SIGTERM) }
        for child in children { child.wait() }
        folder.remove()
    }

    /// Warms up and measures. The processes are then idle, and stay connected.
    func run(warmUp: Double) throws {
        try loggedIn.open()
        try awaitAll(at: warmedUp)
        // Under load, the processes need time to read the start time.
        try warmedUp.open(startingAt: ThreadLoad.now() + Int64((warmUp + Double(children.count) / 200) * 1e9))
        try awaitAll(at: finished)
    }

    /// Lets the processes exit, and adds up their results.
    func results() throws -> LatencyRecord {
        try finished.open()
        var total = LatencyRecord()
        for (number, child) in children.enumerated() {
            child.wait()
            guard let data = FileManager.default.contents(atPath: "\(folder.path)/\(number)") else {
                throw Self.failure(of: child)
            }
            total.add(try JSONDecoder().decode(LatencyRecord.self, from: data))
        }
        return total
    }

    private func awaitAll(at barrier: ProcessBarrier, pollMicroseconds: UInt32 = 100_000) throws {
        while barrier.arrivals < children.count {
            if let child = children.first(where: { !$0.isRunning }) { throw Self.failure(of: child) }
            usleep(pollMicroseconds)
        }
    }

    private static func failure(of child: ChildProcess) -> BenchError {
        BenchError(
            description: "a process exited with \(child.wait()) and no results; see the messages above")
    }
}
