// Runs a program to completion and collects its output. The output goes to files, because a pipe would stay open
// for as long as any daemon that the program starts.

import Foundation

extension ChildProcess {
    /// Blocks until the program exits. `output` holds standard output and standard error.
    package static func run(
        _ program: String, _ arguments: [String], environment: [String: String] = environment(),
        ownGroup: Bool = false
    ) throws -> (status: Int32, output: String) {
        let folder = try temporaryFolder()
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let path = folder + "/out"
        let status = try ChildProcess(
            program, arguments, environment: environment, output: .file(path), errorOutput: .file(path),
            ownGroup: ownGroup
        ).wait()
        return (status, try text(path))
    }

    /// Suspends until the program exits. Its process group is killed when `limit` has passed.
    package static func run(
        _ program: String, _ arguments: [String], environment: [String: String] = environment(),
        input: String? = nil, limit: Duration
    ) async throws -> (status: Int32, output: String, errorOutput: String) {
        let folder = try temporaryFolder()
        defer { try? FileManager.default.removeItem(atPath: folder) }
        if let input { try Data(input.utf8).write(to: URL(filePath: folder + "/in")) }
        let child = try ChildProcess(
            program, arguments, environment: environment, input: input == nil ? "/dev/null" : folder + "/in",
            output: .file(folder + "/out"), errorOutput: .file(folder + "/err"), ownGroup: true)
        let status = await child.wait(limit: limit)
        return (status, try text(folder + "/out"), try text(folder + "/err"))
    }

    private static func temporaryFolder() throws -> String {
        let folder = FileManager.default.temporaryDirectory.path + "/hsmcluster-child-" + UUID().uuidString
        try FileManager.default.createDirectory(
            atPath: folder, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
        return folder
    }

    private static func text(_ path: String) throws -> String {
        String(decoding: try Data(contentsOf: URL(filePath: path)), as: UTF8.self)
    }
}
