// The scripted cluster's part of connections to come.

import ClusterModel
import ManagementModel

extension ScriptedCluster {
    /// Two presets, of which one has its module here.
    package func connectionTemplates() -> [ConnectionTemplate] {
        [
            ConnectionTemplate(
                name: "softhsm", title: "SoftHSM 2", fileNames: ["libsofthsm2.so"],
                configurationVariable: "SOFTHSM2_CONF", note: "For tests only.",
                found: "/usr/lib/libsofthsm2.so"),
            ConnectionTemplate(
                name: "luna", title: "Thales Luna", fileNames: ["libCryptoki2.so"],
                configurationVariable: nil,
                note: "One group, one endpoint.", found: nil),
        ]
    }

    /// Finds a PIN that is wrong until it is said to be corrected.
    package func tryEndpoint(
        _ request: TryEndpoint, requestID: RequestID
    ) async throws(ManagementError) -> EndpointCheck {
        let login: EndpointCheck.Step =
            request.pinCorrected
            ? .init("login", .passed, detail: "")
            : .init("login", .failed, detail: "", whatToDo: "Correct it.")
        return EndpointCheck(endpoint: request.endpoint.name, node: node, steps: [login])
    }

    package func qualifyEndpoint(_ name: EndpointName, requestID: RequestID) async throws(ManagementError)
        -> EndpointCheck
    {
        try await checkEndpoint(name)
    }

    package func tokenObjects(_ name: EndpointName) -> [TokenObject] {
        [TokenObject(type: .privateKey, label: "TLS server", id: "01", adopted: false)]
    }

    package func adoptObject(_ name: EndpointName, _ request: AdoptObject, requestID: RequestID)
        -> TokenObject
    {
        TokenObject(type: request.type, label: request.label, id: request.id, adopted: true)
    }

    /// One slot with one token.
    package func scanModule(_ request: ScanModule) throws(ManagementError) -> ModuleScan {
        var scan = ModuleScan(module: request.module)
        var slot = ModuleScan.Slot(id: 7, description: "a slot")
        slot.hold(
            label: "HSM A", serialNumber: "0042", manufacturer: "nobody", model: "none",
            flags: ["initialized"], mechanisms: [])
        scan.slots = [slot]
        return scan
    }
}
