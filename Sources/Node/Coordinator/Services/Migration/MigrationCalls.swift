// How a migration calls an HSM. No other HSM can answer in its place, and it may be saturated by the application that
// is being moved.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

enum MigrationLimits {
    /// How long an HSM may take for one object, which needs dozens of calls.
    static let call: Duration = .seconds(15)
    /// How long a request works or waits before it reports its progress.
    static let slice: Duration = .seconds(10)
    /// How long a call is repeated while its HSM is overloaded.
    static let overload: Duration = .seconds(6)
    /// How long a known-answer test covers the adoption of keys that can be adopted again.
    static let testAge: Duration = .seconds(30)
}

extension ServicePart {
    /// The catalog is not kept across a call to an HSM, because each change would then copy its tables.
    func withCatalog<Value>(_ body: (Catalog) throws(ManagementError) -> Value) async throws(ManagementError)
        -> Value
    {
        try body(await onLoop { $0.catalog })
    }

    /// The token host repeats single calls that an overloaded HSM rejects, but not those within an operation.
    func callPatiently(
        _ name: EndpointName, _ request: EndpointRequest, within deadline: Duration = MigrationLimits.call
    )
        async -> Result<EndpointReply, EndpointFailure>
    {
        let end: ContinuousClock.Instant = .now + MigrationLimits.overload
        while true {
            let result: Result<EndpointReply, EndpointFailure> = await call(name, request, within: deadline)
            // Equal pauses could always end when the HSM's queue is full.
            guard case .failure(let failure) = result, !failure.isFull,
                failure.kind == .busy || failure.returnValue == CKR.DEVICE_MEMORY, .now < end,
                (try? await Task.sleep(for: .milliseconds(Int.random(in: 20...200)))) != nil
            else { return result }
        }
    }

    func native(_ request: NativeRequest, on name: EndpointName) async throws(ManagementError) -> NativeReply
    {
        let result: Result<EndpointReply, EndpointFailure> = await callPatiently(
            name, .hsm(.native(request)))
        guard case .success(.hsm(.native(let reply))) = result else { throw failure(result, name) }
        return reply
    }

    func read(_ object: ForeignObject, on name: EndpointName, expecting proofs: [ExpectedProof] = [])
        async throws(ManagementError) -> [NativeObject]
    {
        guard case .objects(let found) = try await native(.read(object, expecting: proofs), on: name),
            found.allSatisfy({ $0.matches.count == proofs.count })
        else { throw unexpected(nil) }
        return found
    }

    func failure(_ result: Result<EndpointReply, EndpointFailure>, _ name: EndpointName) -> ManagementError {
        guard case .failure(let failure) = result else { return unexpected(nil) }
        let isAboutTheObject: Bool = [.keyNotFound, .keyMismatch, .invalidRequest].contains(failure.kind)
        var error: ManagementError = ManagementError(
            failure.mayBeRefusal ? .hsmPolicy : isAboutTheObject ? .foreignKeyUnknown : .notEnoughEndpoints,
            detail: "\(name): \(failure.detail).")
        if !failure.isPolicyRefusal, !isAboutTheObject {
            error.whatToDo =
                "Repeat the command. If the error recurs, run 'hsmcluster endpoints check \(name)'."
        }
        return error
    }

    /// Those of the endpoints that this node can call, with the ones in service first and faulty ones left out.
    func callable(_ names: [EndpointName]) async -> [EndpointName] {
        await onLoop { loop in
            reachable(loop.snapshot).filter { names.contains($0) && loop.catalog.endpoints[$0]?.fault == nil }
        }
    }
}
