// Several HSMs on one machine, and the directory that tells applications of them. No node runs: what is measured is the
// way of the applications.

import ChildProcess
import ClusterModel
import Foundation
import Glibc
import OperationWire

/// All HSMs, the directory, and the applications.
final class ModelledHSMs {
    let hsms: [ModelledHSM]
    let folder: String
    private let programs: BenchPrograms
    private let bench: String
    private var epoch: UInt64 = 0
    private var runs = 0

    /// - Parameters:
    ///   - isModelled: Behind the fault module, which takes orders.
    ///   - prepare: Puts more keys on the first token, before the others become copies of it.
    init(
        _ names: [String], _ programs: BenchPrograms, isModelled: Bool = true,
        prepare: (ModelledHSM) throws -> Void = { _ in }
    ) throws {
        var template = Array("/tmp/hc-pb.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw BenchError(description: "cannot create a temporary directory in /tmp")
        }
        let folder = String(
            decoding: template.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        self.folder = folder
        self.programs = programs
        bench = try BenchPrograms.own()
        try FileManager.default.createDirectory(atPath: folder + "/run", withIntermediateDirectories: true)
        var hsms: [ModelledHSM] = []
        for name in names {
            hsms.append(
                try ModelledHSM(name, in: folder, programs, copying: hsms.first, isModelled: isModelled))
            if hsms.count == 1 { try prepare(hsms[0]) }
        }
        self.hsms = hsms
        try Data("run-directory = \(folder)/run\n".utf8).write(to: URL(filePath: folder + "/provider.conf"))
    }

    func start() async throws { for hsm in hsms { try await hsm.start() } }

    func end() async {
        for hsm in hsms { await hsm.stop() }
        try? FileManager.default.removeItem(atPath: folder)
    }

    /// Publishes the directory.
    /// - Parameters:
    ///   - count: How many of the HSMs are in it; nil for all.
    ///   - absent: Endpoints besides that nobody serves.
    ///   - objects: Keys besides the one that works.
    ///   - operations: Whose keys stand on all HSMs besides.
    func publish(
        first count: Int? = nil, absent: Int = 0, objects: Int = 0, operations: [KeyOperation] = [],
        hedge: UInt32 = 300
    ) throws {
        epoch += 1
        var endpoints = hsms.prefix(count ?? hsms.count).map {
            OperationWire.Directory.Endpoint(
                name: $0.name, service: .inService, socketPath: $0.dataSocketPath)
        }
        for number in 0..<absent {
            endpoints.append(
                .init(name: "z-\(number)", service: .inService, socketPath: folder + "/none-\(number)"))
        }
        typealias Key = OperationWire.Directory.Key
        let replicas = { (identifier: [UInt8]) in
            endpoints.indices.map { Key.Replica(endpoint: UInt32($0), identifier: identifier) }
        }
        func key(_ number: UInt64, _ label: String) -> Key {
            Key(
                number: number, objectClass: 4, keyType: 0x1F, label: label,
                identifier: ModelledHSM.keyIdentifier
                    + (0..<8).map { UInt8(truncatingIfNeeded: number >> ($0 * 8)) },
                length: 16, flags: [.sign, .verify, .derive, .sensitive],
                replicas: replicas(ModelledHSM.keyIdentifier))
        }
        var keys = [key(1, ModelledHSM.keyLabel)]
        // Several operations share a key.
        let operations = operations.filter { one in !keys.contains { $0.label == one.keyLabel } }
        for (index, operation) in operations.enumerated() where operation.keyKind != nil {
            guard !keys.contains(where: { $0.label == operation.keyLabel }) else { continue }
            let identifier = Array(operation.keyLabel.utf8)
            keys.append(
                Key(
                    number: UInt64(index) + 2, objectClass: UInt64(operation.keyClass.rawValue),
                    keyType: operation.keyType, label: operation.keyLabel, identifier: identifier, length: 0,
                    flags: [.sign, .verify, .derive, .encrypt, .decrypt, .sensitive],
                    replicas: replicas(identifier)))
        }
        keys += (0..<objects).map { key(UInt64($0) + 1_000, "object \($0)") }
        // CKF_ENCRYPT, CKF_SIGN, CKF_VERIFY, CKF_GENERATE, CKF_DERIVE.
        let flags: UInt64 = 0x0100 | 0x0800 | 0x2000 | 0x8000 | 0x0008_0000
        let directory = OperationWire.Directory(
            epoch: epoch, clusterName: "bench", tokenLabel: "bench", tokenSerialNumber: "1",
            hedgeMilliseconds: hedge, loginRequired: false, endpoints: endpoints,
            mechanisms: KeyOperation.mechanisms.map {
                MechanismDescription(type: $0, minimumKeySize: 16, maximumKeySize: 4_096, flags: flags)
            },
            keys: keys)
        let path = folder + "/run/" + PulsePage.directoryFileName
        try Data(directory.encode()).write(to: URL(filePath: path), options: .atomic)
        try pulse()
    }

    private func pulse() throws {
        var page = PulsePage.magic + [UInt8](repeating: 0, count: PulsePage.bytes - PulsePage.magic.count)
        for byte in 0..<8 {
            page[PulsePage.epochOffset + byte] = UInt8(truncatingIfNeeded: epoch >> (byte * 8))
        }
        let file = open(folder + "/run/" + PulsePage.fileName, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
        defer { close(file) }
        guard file >= 0, pwrite(file, page, page.count, 0) == page.count else {
            throw BenchError(description: "the epoch counter page cannot be written")
        }
    }

    /// Runs applications under load while `body` does something.
    func load(
        processes: Int = 1, threads: Int, work: LoadWorker.Work, label: String = ModelledHSM.keyLabel,
        sessions: Int = 0, objects: Int = 1, _ body: () async throws -> Void
    ) async throws -> LoadReport {
        runs += 1
        let stop = "\(folder)/stop-\(runs)"
        var started: [ChildProcess] = []
        for number in 0..<processes {
            let arguments = [
                "load", "--provider", programs.provider, "--label", label, "--work", work.rawValue,
                "--threads", "\(threads)", "--sessions", "\(sessions)", "--objects", "\(objects)", "--until",
                stop, "--report", "\(folder)/report-\(runs)-\(number)",
            ]
            let environment = ChildProcess.environment(adding: [
                "HSMCLUSTER_PROVIDER_CONF": folder + "/provider.conf"
            ])
            started.append(try ChildProcess(bench, arguments, environment: environment))
        }
        var failure: (any Error)?
        do { try await body() } catch { failure = error }
        try Data().write(to: URL(filePath: stop))
        var report = LoadReport()
        for (number, process) in started.enumerated() {
            let status = process.wait()
            let path = "\(folder)/report-\(runs)-\(number)"
            guard let data = FileManager.default.contents(atPath: path),
                let one = try? JSONDecoder().decode(LoadReport.self, from: data)
            else {
                throw failure
                    ?? BenchError(
                        description: "an application exited without a report (\(status))")
            }
            report.add(one)
        }
        if let failure { throw failure }
        return report
    }
}
