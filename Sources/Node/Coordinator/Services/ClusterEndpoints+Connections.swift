import ClusterConfiguration
import KeyCatalog
import ManagementModel
import ModuleDiscovery
import Synchronization
import TokenHostLink

// Connections to come: what this node's machine has for them.

extension ClusterEndpoints {
    /// How long a module may take to list its slots.
    private static let scanDeadline = Duration.seconds(15)

    /// The vendors' presets, with the modules of this machine.
    package func connectionTemplates() async -> [ConnectionTemplate] {
        await Self.onOwnThread {
            let finder = ModuleFinder()
            return VendorTemplate.all.map { ConnectionTemplate($0, found: finder.module(of: $0)) }
        }
    }

    /// What a module of this machine shows.
    package func scanModule(_ request: ScanModule) async throws(ManagementError) -> ModuleScan {
        // Any other library could be a proxy that loads the requester's own code. So could a preset's module, through a
        // variable such as OPENSSL_CONF or through a configuration file that names plug-ins.
        let isPreset = await connectionTemplates().contains { $0.found == request.module }
        // A template's variables are empty until somebody fills them in.
        let environment = request.environment.filter { !$0.value.isEmpty }
        if !isPreset || !environment.isEmpty {
            let variables = environment.sorted { $0.key < $1.key }.map {
                ", \($0.key)=\($0.value.quoted)"
            }
            try await demandApproval(for: .loadModule, request.module.quoted + variables.joined())
        }
        // Each one is a process and a thread for up to the deadline.
        guard !isScanning.exchange(true, ordering: .acquiring) else {
            throw ManagementError(.busy, detail: "Another module scan is in progress.")
        }
        defer { isScanning.store(false, ordering: .releasing) }
        let program = tokenHostProgram
        return await Self.onOwnThread {
            var scan = ModuleScan(
                module: request.module, template: VendorTemplate.ofModule(request.module)?.name)
            scan.ask(
                executable: program, environment: environment, deadline: Self.scanDeadline)
            return scan
        }
    }
}
