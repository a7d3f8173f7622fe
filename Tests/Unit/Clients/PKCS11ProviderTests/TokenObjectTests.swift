import CCryptoki
import ClusterModel
import OperationWire
import Synchronization
import Testing

@testable import PKCS11Provider

// Token objects of applications as the provider asks the cluster for them; the cluster is played by a few lines here.

/// Plays the cluster: answers `pendings` times that the end is not known, then publishes the key or gives the outcome.
final class ClusterStub: Sendable {
    struct State {
        var pendings = 2
        var outcome = ObjectOutcome.done([])
        var asked: [(id: RequestID, request: ObjectRequest, host: String)] = []
    }
    let state = Mutex(State())
    let network: FakeNetwork

    init(_ network: FakeNetwork, pendings: Int = 2, outcome: ObjectOutcome) {
        self.network = network
        state.withLock {
            $0.pendings = pendings
            $0.outcome = outcome
        }
        network.cluster.withLock { cluster in
            cluster = { [self] id, request, host in answer(id, request, host) }
        }
    }

    var ids: Set<RequestID> { state.withLock { Set($0.asked.map(\.id)) } }
    var requests: [ObjectRequest] { state.withLock { $0.asked.map(\.request) } }
    var hosts: Set<String> { state.withLock { Set($0.asked.map(\.host)) } }

    private func answer(_ id: RequestID, _ request: ObjectRequest, _ host: String) -> ObjectOutcome {
        let outcome = state.withLock { state in
            state.asked.append((id, request, host))
            state.pendings -= 1
            return state.pendings >= 0 ? ObjectOutcome.pending : state.outcome
        }
        guard case .done(let numbers) = outcome else { return outcome }
        switch request {
        case .generate, .keep: break
        case .create, .change, .destroy: return outcome
        }
        network.change { directory in
            for number in numbers where !directory.keys.contains(where: { $0.number == number }) {
                directory.keys.insert(
                    Directory.Key(
                        number: number, objectClass: 4, keyType: 0x1F, label: "made", identifier: [1],
                        length: 16, flags: [.sign, .isPrivate, .sensitive],
                        replicas: [.init(endpoint: 0, identifier: [7, 0])]))
            }
        }
        return outcome
    }
}

extension ProviderTests {
    @Suite struct TokenObjects {
        private let number = ApplicationObjectLimits.firstNumber
        private let tokenKey = [
            WireAttribute(0, bytes: ulongBytes(4)), WireAttribute(1, bytes: [1]),
            WireAttribute(0x100, bytes: ulongBytes(0x1F)), WireAttribute(0x161, bytes: ulongBytes(16)),
            WireAttribute(0x108, bytes: [1]),
        ]

        private func generate(_ application: Application, into handle: inout CK_OBJECT_HANDLE) -> CK_RV {
            application.initialize(0x1080) { mechanism in
                withTemplate(tokenKey) { cGenerateKey(application.session, mechanism, $0, $1, &handle) }
            }
        }

        @Test func aTokenKeyIsAskedForOnceHoweverOftenTheRequestIsRepeated() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            let first = try #require(application.network.hosts.first)
            first.behave(.losesReplies)
            var handle: CK_OBJECT_HANDLE = 0
            #expect(generate(application, into: &handle) == CKR_OK)
            #expect(UInt64(handle) == number)
            #expect(stub.ids.count == 1 && stub.hosts.count == 2)
            // It is there at once.
            #expect(try application.value(handle, 0x003) == Array("made".utf8))
            first.behave(.well)
        }

        @Test func whatTheClusterRefusesIsToldAndNothingHangs() throws {
            let application = try Application()
            var handle: CK_OBJECT_HANDLE = 0
            _ = ClusterStub(application.network, outcome: .refused(returnValue: 0xD1, reason: ""))
            #expect(generate(application, into: &handle) == CKR_TEMPLATE_INCONSISTENT)
            // No node, or no leader: all token hosts say so.
            let stub = ClusterStub(
                application.network, pendings: 0, outcome: .refused(returnValue: 0x30, reason: ""))
            #expect(generate(application, into: &handle) == CKR_DEVICE_ERROR)
            #expect(stub.hosts.count == 3)
        }

        @Test(arguments: [false, true]) func aBusyNodeDoesNotDenyAnUnansweredAttempt(isLost: Bool) throws {
            let application = try Application()
            _ = ClusterStub(
                application.network, outcome: .refused(returnValue: CKR.DEVICE_MEMORY, reason: ""))
            let first = try #require(application.network.hosts.first)
            if isLost { first.behave(.losesReplies) }
            var handle: CK_OBJECT_HANDLE = 0
            #expect(generate(application, into: &handle) == (isLost ? CKR_DEVICE_ERROR : CKR_DEVICE_MEMORY))
            first.behave(.well)
        }

        @Test func aKeyThatCannotBeCopiedIsRefusedWithoutAskingTheCluster() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            var handle: CK_OBJECT_HANDLE = 0
            let tooShort = tokenKey.map {
                $0.type == 0x161 ? WireAttribute(0x161, bytes: ulongBytes(15)) : $0
            }
            #expect(
                application.initialize(0x1080) { mechanism in
                    withTemplate(tooShort) { cGenerateKey(application.session, mechanism, $0, $1, &handle) }
                } == CKR_ATTRIBUTE_VALUE_INVALID)
            #expect(stub.ids.isEmpty)
        }

        @Test func objectsAreRenamedAndDestroyedButMasterKeysAreNot() throws {
            let application = try Application()
            _ = ClusterStub(application.network, outcome: .done([number]))
            let session = application.session
            var handle: CK_OBJECT_HANDLE = 0
            #expect(generate(application, into: &handle) == CKR_OK)
            let stub = ClusterStub(application.network, outcome: .done([]))
            let name = [WireAttribute(3, bytes: Array("made".utf8))]
            #expect(withTemplate(name) { cSetAttributeValue(session, handle, $0, $1) } == CKR_OK)
            let use = [WireAttribute(0x104, bytes: [1])]
            #expect(
                withTemplate(use) { cSetAttributeValue(session, handle, $0, $1) } == CKR_ATTRIBUTE_READ_ONLY)
            #expect(stub.ids.count == 1)
            application.network.change { $0.keys.remove(self.number) }
            #expect(cDestroyObject(session, handle) == CKR_OBJECT_HANDLE_INVALID)

            #expect(cDestroyObject(session, 1) == CKR_TOKEN_WRITE_PROTECTED)
            #expect(
                withTemplate(name) { cSetAttributeValue(session, 1, $0, $1) } == CKR_TOKEN_WRITE_PROTECTED)
        }

        @Test func readOnlySessionsWriteNothing() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            var handle: CK_OBJECT_HANDLE = 0
            // It has no value.
            #expect(
                withTemplate(tokenKey) { cCreateObject(application.session, $0, $1, &handle) }
                    == CKR_TEMPLATE_INCOMPLETE)
            var readOnly: CK_SESSION_HANDLE = 0
            #expect(cOpenSession(TestSlot.id, CK_FLAGS(CKF_SERIAL_SESSION), nil, nil, &readOnly) == CKR_OK)
            #expect(
                withTemplate(tokenKey) { cCreateObject(readOnly, $0, $1, &handle) } == CKR_SESSION_READ_ONLY)
            #expect(
                application.initialize(0x1080) { mechanism in
                    withTemplate(tokenKey) { cGenerateKey(readOnly, mechanism, $0, $1, &handle) }
                } == CKR_SESSION_READ_ONLY)
            #expect(stub.ids.isEmpty)
        }
    }
}
