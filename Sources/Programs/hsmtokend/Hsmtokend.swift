import Glibc
import TokenHost
import TokenHostLink

// hsmtokend serves one endpoint for one node: `hsmtokend --configuration FILE`. The file is written by
// hsmclusterd and names everything else; nothing secret is ever on the command line. `hsmtokend --list-slots MODULE`
// only shows what a module sees (TokenHostLink, ModuleListing.swift), `hsmtokend --requested` reads from standard input
// what to do (HostRequest.swift).

@main
enum Hsmtokend {
    private enum ExitStatus {
        static let usage: Int32 = 64
        static let configuration: Int32 = 78
        static let system: Int32 = 71
    }

    static func main() {
        let isBrief: Bool = CommandLine.arguments.dropFirst(3) == [ModuleProbe.briefArgument]
        if CommandLine.arguments.count == 3 || isBrief, CommandLine.arguments[1] == ModuleProbe.argument {
            if isBrief { alarm(ModuleProbe.briefSeconds) }
            listSlots(CommandLine.arguments[2], isBrief: isBrief)
        }
        if CommandLine.arguments.dropFirst() == [HostRequest.argument] {
            leave(ExitStatus.system, "cannot start a token host: \(HostRequest.follow())")
        }
        guard CommandLine.arguments.count == 3, CommandLine.arguments[1] == "--configuration" else {
            leave(ExitStatus.usage, "usage: hsmtokend --configuration FILE (written by hsmclusterd)")
        }
        guard ProcessGuard.harden() else {
            leave(ExitStatus.system, "cannot disable core dumps")
        }
        ProcessMemory.limitArenas()
        let server: TokenHostServer
        do {
            let configuration = try TokenHostConfiguration(readingFile: CommandLine.arguments[2])
            CrashReporter.install(recordPath: configuration.crashRecordPath)
            let backend: any EndpointBackend =
                configuration.isVault == true
                ? VaultBackend(source: configuration.pinSource)
                : PKCS11Backend(configuration)
            server = try TokenHostServer(configuration: configuration, backend: backend)
        } catch {
            leave(ExitStatus.configuration, "\(error)")
        }
        do {
            try ProcessGuard.onTermination(server.stopper)
        } catch {
            leave(ExitStatus.system, "\(error)")
        }
        // Not exit(): a vendor module may have left threads and exit handlers behind that hang or crash.
        _exit(server.run())
    }

    /// For `hsmcluster connections scan` and `StaleModuleCheck`: no PIN comes near this process.
    private static func listSlots(_ module: String, isBrief: Bool) -> Never {
        guard ProcessGuard.harden() else {
            leave(ExitStatus.system, "cannot disable core dumps")
        }
        _exit(SlotLister.run(module, isBrief: isBrief))
    }

    private static func leave(_ status: Int32, _ reason: String) -> Never {
        let line = Array("hsmtokend: \(reason)\n".utf8)
        _ = write(STDERR_FILENO, line, line.count)
        _exit(status)
    }
}
