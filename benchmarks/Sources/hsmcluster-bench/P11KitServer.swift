import ChildProcess
import Glibc

// p11-kit's server, the usual way to use a token from another process, as a reference for the provider.

enum P11KitServer {
    /// Serves the token of a `ModelledHSM`. Returns when the socket exists; the caller ends the process.
    static func start(at socket: String, module: String, environment: [String: String]) throws -> ChildProcess
    {
        let server = try ChildProcess(
            "/usr/bin/p11-kit",
            ["server", "-f", "-n", socket, "--provider", module, "pkcs11:token=\(ModelledHSM.tokenLabel)"],
            environment: ChildProcess.environment(adding: environment), output: .discarded,
            errorOutput: .discarded)
        while access(socket, F_OK) != 0 {
            guard server.isRunning else {
                throw BenchError(description: "'p11-kit server' exited with \(server.wait())")
            }
            usleep(20_000)
        }
        return server
    }

    static func client(of socket: String, pinFile: String) -> DrivenModule {
        DrivenModule(
            name: "p11-kit server", module: "/usr/lib/x86_64-linux-gnu/pkcs11/p11-kit-client.so",
            environment: ["P11_KIT_SERVER_ADDRESS": "unix:path=" + socket], pinFile: pinFile)
    }
}
