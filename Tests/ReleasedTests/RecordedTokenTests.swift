import ClusterModel
import Foundation
import KeyCatalog
import ManagementFixture
import OperationWire
import RingLink
import Testing
import TokenHostLink

// The current token host on the recorded token and key policy, as after an upgrade. The storage key exists only on the
// HSMs, and only a token host reads the format of private data.

@Suite struct RecordedTokenTests {
    private let ok: UInt64 = 0
    private let encryptedDataInvalid: UInt64 = 0x40
    private let pinIncorrect: UInt64 = 0xA0

    @Test(arguments: Release.sinceThird)
    func onlyEnabledUsersLogIn(release: Release) async throws {
        try await withTokenHost(of: release) { socket, _ in
            let expected = ["nginx": ok, "reenabled": ok, "disabled": pinIncorrect, "removed": pinIncorrect]
            for (user, returnValue) in expected {
                let connection = try Connection(socket)
                #expect(try connection.logIn(user, slot: 2) == returnValue, "\(user)")
            }
        }
    }

    @Test(arguments: Release.sinceThird)
    func privateDataDecryptsInItsPartitionOnly(release: Release) async throws {
        let objects = try await release.withStores("whole-log") { $0.catalog.objectsInOrder }
        try await withTokenHost(of: release) { socket, _ in
            let connections: [SlotNumber: Connection] = [
                1: try Connection(socket), 2: try Connection(socket),
            ]
            try #require(try connections[1]?.logIn("cms", slot: 1) == ok)
            try #require(try connections[2]?.logIn("nginx", slot: 2) == ok)
            let owners: [String: SlotNumber] = ["default-secret": 1, "web-secret": 2, "moved-secret": 2]
            for (label, owner) in owners {
                let object = try #require(objects.first { $0.labelText == label })
                let sealed = try #require(object.attributes.value(CKA.sealedValue))
                for (slot, connection) in connections {
                    let reply = try connection.call(.openData(sealed))
                    if slot == owner {
                        #expect(reply.body == .bytes(Array("text of \(label)".utf8)), "\(label)")
                    } else {
                        #expect(reply.returnValue == encryptedDataInvalid, "\(label)")
                    }
                }
            }
        }
    }

    @Test(arguments: Release.sinceFourth)
    func sealedReplicasAndTrustedKeysAreRecognized(release: Release) async throws {
        let catalog = try await release.withStores("sealed") { $0.catalog }
        let name = EndpointName("hsm-a")
        let recorded = try #require(catalog.endpoints[name]?.sealing)
        let identities = catalog.masterKeysInOrder.compactMap { $0.generated?.identity.bytes }
        #expect(identities.count == 2)
        try await withTokenHost(of: release, archives: ["sealed"]) { _, host in
            let survey = await host.reply(to: catalog.sealingRequest(for: name))
            #expect(survey == .success(.hsm(.sealing(.endpoint(recorded)))))
            for identity in identities {
                let reply = await host.reply(to: .hsm(.sealing(.inspectReplica(identity: identity))))
                #expect(reply == .success(.hsm(.sealing(.replica(isSealed: true)))))
            }
        }
    }

    /// Passes `body` the data socket and the supervisor of a token host that is logged in to a copy of hsm-a.
    private func withTokenHost(
        of release: Release, archives: [String] = ["whole-log", "token"],
        _ body: (String, TokenHostSupervisor) async throws -> Void
    ) async throws {
        try await release.withCopy(of: archives) { copy in
            let path = { (name: String) in copy.appending(path: name).path }
            try "directories.tokendir = \(path("hsm-a/tokens"))\nlog.level = ERROR\n"
                .write(toFile: path("softhsm2.conf"), atomically: true, encoding: .utf8)
            var configuration = try TokenHostConfiguration(
                readingFile: path("node-1/endpoints/hsm-a/configuration.cbor"))
            // The recorded paths are those of the temporary cluster.
            configuration.environment = [
                EnvironmentVariable(name: "SOFTHSM2_CONF", value: path("softhsm2.conf"))
            ]
            configuration.pinSource = .file(path: path("secrets/hsm-a.pin"))
            configuration.socketPath = path("node-1/endpoints/hsm-a/socket")
            configuration.credentialRecordPath = path("node-1/endpoints/hsm-a/credential")
            configuration.keyPolicyPath = path("node-1/run/key-policy")

            // Other tests may keep the machine busy.
            var timing = TokenHostTiming()
            (timing.missedPings, timing.startLimit) = (120, .seconds(60))
            let states = AsyncStream.makeStream(of: TokenHostState.self)
            let supervisor = TokenHostSupervisor(
                configuration: configuration, configurationPath: path("host.cbor"),
                executablePath: Command.built("hsmtokend"), log: .file(path: path("host.log")),
                timing: timing,
                queue: DispatchQueue(label: "supervisor"), onState: { states.continuation.yield($0) })
            // Since e372065a, the configuration makes a token host wait for its node's terms.
            if configuration.awaitsTerms == true {
                supervisor.impose(ServiceTerms(policyIndex: 0, isSuspended: false, validUntil: nil))
            }
            supervisor.start()
            let state = await states.stream.first { $0 != .starting }
            let login = await supervisor.reply(to: .logIn)
            var failure: (any Error)?
            do {
                try #require(login == .success(.done), "\(String(describing: state))")
                try await body(configuration.dataSocketPath, supervisor)
            } catch {
                failure = error
            }
            await withCheckedContinuation { done in supervisor.stop(killHost: true) { done.resume() } }
            if let failure { throw failure }
        }
    }
}

extension TokenHostSupervisor {
    fileprivate func reply(to request: EndpointRequest) async -> Result<EndpointReply, EndpointFailure> {
        await withCheckedContinuation { done in
            call(request, deadline: .seconds(60)) { done.resume(returning: $0) }
        }
    }
}

/// An application's connection to a token host.
private struct Connection {
    private let client: RingClient
    private static var deadline: Int64 { RingClock.now() + 60_000_000_000 }

    init(_ socket: String) throws { client = try RingClient(path: socket, deadline: Self.deadline) }

    /// Returns the CKR_ value.
    func logIn(_ user: String, slot: SlotNumber) throws -> UInt64 {
        try send(
            OperationRequest(
                number: 1, session: 0, deadlineMilliseconds: 60_000, slot: slot,
                operation: .logIn(user: Array(user.utf8), password: Array("password of \(user)".utf8)))
        ).returnValue
    }

    func call(_ operation: OperationWire.Operation) throws -> OperationReply {
        try send(
            OperationRequest(
                number: 2, session: 1, deadlineMilliseconds: 60_000,
                outputLimit: UInt32(OperationLimits.dataBytes), operation: operation))
    }

    private func send(_ request: OperationRequest) throws -> OperationReply {
        try OperationReply(decoding: try client.call(try request.encode(), deadline: Self.deadline))
    }
}
