// `install_missing` of cluster/local/packages.sh, with a shell script in place of apt-get.

import ChildProcess
import Foundation
import Repository
import Testing

@Suite struct InstallMissingTests {
    private static let locked =
        "echo 'E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7'; exit 100"

    /// Runs `script`, in which `install_one` installs a missing package. `aptGet` is the body of the fake apt-get.
    private func run(_ script: String, aptGet: String, lockSeconds: Int = 60) async throws
        -> (status: Int32, output: String, errorOutput: String)
    {
        let folder = FileManager.default.temporaryDirectory.path + "/hsmcluster-apt-" + UUID().uuidString
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        for (name, body) in ["apt-get": aptGet, "sudo": #"exec "$@""#] {
            try "#!/bin/sh\n\(body)\n".write(toFile: "\(folder)/\(name)", atomically: false, encoding: .utf8)
            try FileManager.default.setAttributes(
                [.posixPermissions: 0o700], ofItemAtPath: "\(folder)/\(name)")
        }
        let prelude = """
            source "$1/cluster/local/lib.sh"
            source "$1/cluster/local/packages.sh"
            cd "$2"
            PATH=$2:$PATH HSMCLUSTER_APT_LOCK_SECONDS=\(lockSeconds)
            [[ $(command -v apt-get) == "$2/apt-get" ]]
            install_one() { install_missing yes 'example|/nonexistent|an example'; }

            """
        return try await ChildProcess.run(
            "bash", ["-c", prelude + script, "script", Repository.root.path, folder], limit: .seconds(120))
    }

    @Test func waitsForTheLocksOfUpdateAndInstall() async throws {
        let result = try await run(
            "install_one; cat done",
            aptGet: "if [ ! -e $1 ]; then touch $1; \(Self.locked); fi; echo $1 >>done")
        #expect(result.status == 0)
        #expect(result.output.hasSuffix("update\ninstall\n"))
        #expect(result.errorOutput.contains("waiting up to 60 seconds for the package manager"))
    }

    @Test func systemProgramsAreFoundWithThePathOfAnOrdinaryUser() async throws {
        let script = """
            PATH=/usr/bin:/bin
            source "$1/cluster/local/lib.sh"
            source "$1/cluster/local/packages.sh"
            is_installed libc-bin ldconfig
            env ldconfig --version
            """
        let result = try await ChildProcess.run(
            "bash", ["-c", script, "script", Repository.root.path], limit: .seconds(120))
        #expect(result.status == 0, "\(result.errorOutput)")
    }

    @Test func waitingIsBounded() async throws {
        let result = try await run("install_one; echo continued", aptGet: Self.locked, lockSeconds: 1)
        #expect(result.status == 1)
        #expect(!result.output.contains("continued"))
        #expect(result.errorOutput.contains("still locked after 1 seconds: Could not get lock"))
    }

    @Test(arguments: [
        "install_one", "if install_one; then :; fi", "(install_one) || echo continued",
        "install_one | cat || echo continued", "text=$(install_one) || echo continued",
        "( (install_one) || true; echo continued ) | cat || true",
    ])
    func failureEndsTheScript(_ call: String) async throws {
        let result = try await run(
            "trap 'echo cleaned up' EXIT; \(call); echo continued",
            aptGet: "[ $1 = update ] || { echo 'E: Unable to locate package example'; exit 100; }")
        #expect(result.status == 1)
        #expect(!result.output.contains("continued"))
        #expect(result.output.hasSuffix("cleaned up\n"))
        #expect(result.errorOutput.contains("Unable to locate package example"))
    }
}
