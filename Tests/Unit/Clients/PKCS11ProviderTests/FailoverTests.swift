// What the application notices of endpoints that fail: nothing, as long as one of them answers.

import CCryptoki
import ClusterModel
import Foundation
import OperationWire
import Testing

@testable import PKCS11Provider

extension ProviderTests {
    @Suite(.serialized) struct Failover {
        @Test(arguments: [
            SoftHSMHost.Behavior.down, .frozen, .losesReplies, .answers(CKR_DEVICE_REMOVED),
            .answers(CKR_DEVICE_ERROR), .answers(CKR_FUNCTION_FAILED), .answers(CKR_SESSION_HANDLE_INVALID),
            .answers(CKR_DEVICE_MEMORY), .answers(CKR_PIN_LOCKED), .answers(0x8000_1234),
        ])
        func anyOneEndpointMayAnswer(behavior: SoftHSMHost.Behavior) throws {
            let application = try Application()
            let wanted = try application.mac([1, 2, 3])
            for survivor in 0..<3 {
                for (index, host) in application.network.hosts.enumerated() {
                    host.behave(index == survivor ? .well : behavior)
                }
                for _ in 0..<3 { #expect(try application.mac([1, 2, 3]) == wanted) }
            }
        }

        /// As when one site returns and the other is lost right after it.
        @Test(arguments: [SoftHSMHost.Behavior.down, .frozen])
        func callUsesAnHSMThatEntersServiceWhileItWaits(behavior: SoftHSMHost.Behavior) throws {
            let network = try Stage.network(deadlineMilliseconds: 20_000)
            network.change { $0.endpoints[2].service = .out }
            let application = try Application(network: network)
            let wanted = try application.mac([1, 2, 3])
            let derived = try application.derive(Array(0..<16))
            let wantedOfDerived = try application.mac([1, 2, 3], key: derived)
            for host in network.hosts.prefix(2) { host.behave(behavior) }
            Thread {
                usleep(200_000)
                network.change { $0.endpoints[2].service = .inService }
            }.start()
            #expect(try application.mac([1, 2, 3], key: derived) == wantedOfDerived)
            #expect(try application.mac([1, 2, 3]) == wanted)
        }

        /// The deadline is so long that the test would not end otherwise.
        @Test(arguments: [(16, false), (65_536, true)])
        func streamDoesNotWaitForASilentRoute(bytes: Int, isNodeSilent: Bool) throws {
            let network = try Stage.network(hedgeMilliseconds: 1_000, deadlineMilliseconds: 3_600_000)
            let application = try Application(network: network)
            #expect(application.initialize(0x1081) { cEncryptInit(application.session, $0, 1) } == CKR_OK)
            func encrypt() throws -> [UInt8] {
                var (input, output) = (
                    [UInt8](repeating: 9, count: bytes), [UInt8](repeating: 0, count: bytes)
                )
                var length = CK_ULONG(bytes)
                try application.check(cEncryptUpdate(application.session, &input, length, &output, &length))
                return output
            }
            let wanted = try encrypt()
            let holder = try #require(network.hosts.first { $0.state.withLock { !$0.streams.isEmpty } })
            holder.behave(.frozen)
            if isNodeSilent { network.unready.withLock { $0 = holder.name } }
            #expect(try encrypt() == wanted)
        }

        @Test(arguments: [false, true]) func aRejectedStreamWaitsForAFullLink(isFull: Bool) throws {
            let application = try Application()
            let (network, session) = (application.network, application.session)
            var input = [UInt8](repeating: 0, count: 1 << 19)
            try application.check(application.initialize(0x108A) { cVerifyInit(session, $0, 1) })
            try application.check(cVerifyUpdate(session, &input, CK_ULONG(input.count)))
            let others = network.hosts.filter { $0.state.withLock { $0.streams.isEmpty } }
            network.fullLinks.withLock { $0 = Set(isFull ? others.map(\.name) : []) }
            #expect(cVerifyFinal(session, &input, 16) == (isFull ? CKR_DEVICE_ERROR : CKR_SIGNATURE_INVALID))
        }

        @Test func timeoutDoesNotBlameAKeyThatCanBeRecreated() throws {
            let network = try Stage.network(deadlineMilliseconds: 150)
            let application = try Application(network: network)
            let derived = try application.derive(Array(0..<16))
            let behaviors: [SoftHSMHost.Behavior] = [.answers(CKR_OBJECT_HANDLE_INVALID), .frozen, .frozen]
            for (host, behavior) in zip(network.hosts, behaviors) { host.behave(behavior) }
            let error = #expect(throws: Application.Failed.self) { try application.mac([1], key: derived) }
            #expect(error?.value == CKR_DEVICE_ERROR)
        }

        /// Without logins of applications only the token host's own can be meant.
        @Test func aTokenHostThatLostItsLoginIsNotTheApplicationsFault() throws {
            let network = try Stage.network()
            network.change { $0.loginRequired = false }
            let application = try Application(network: network)
            #expect(cLogout(application.session) == CKR_OK)
            for host in network.hosts { host.state.withLock { $0.isLoggedIn = true } }
            let wanted = try application.mac([1, 2, 3])
            for lost in 0..<3 {
                for (index, host) in network.hosts.enumerated() {
                    host.behave(index == lost ? .answers(CKR_USER_NOT_LOGGED_IN) : .well)
                }
                for _ in 0..<6 { #expect(try application.mac([1, 2, 3]) == wanted) }
            }
        }

        @Test(arguments: [SoftHSMHost.Behavior.down, .losesReplies])
        func loginOutlastsTokenHostsThatEndBeforeTheyAnswer(behavior: SoftHSMHost.Behavior) throws {
            let application = try Application(logIn: false)
            let hosts = application.network.hosts
            for host in hosts { host.behave(behavior) }
            let back = Thread {
                usleep(100_000)
                for host in hosts { host.behave(.well) }
            }
            back.start()
            #expect(Application.logIn(application.session, "cms:secret") == CKR_OK)
        }

        /// One message, a step of a multi-part operation, and a call that is sent in pieces.
        @Test(arguments: [(16, false), (16, true), (2 << 20, false)])
        func aCallSurvivesOneCrashAndCausesAtMostTwo(bytes: Int, isMultipart: Bool) throws {
            for broken in [[0], [1], [2], [0, 1, 2]] {
                let application = try Application(
                    network: Stage.network(hedgeMilliseconds: 20_000, deadlineMilliseconds: 60_000))
                for index in broken { application.network.hosts[index].behave(.crashes) }
                var (input, output) = (
                    [UInt8](repeating: 9, count: bytes), [UInt8](repeating: 0, count: bytes)
                )
                var length = CK_ULONG(bytes)
                #expect(application.initialize(0x1081) { cEncryptInit(application.session, $0, 1) } == CKR_OK)
                let encrypt = isMultipart ? cEncryptUpdate : cEncrypt
                let result = encrypt(application.session, &input, CK_ULONG(bytes), &output, &length)
                let crashes = application.network.crashes.load(ordering: .relaxed)
                #expect(result == (broken.count == 1 ? CKR_OK : CKR_DEVICE_ERROR))
                #expect(broken.count == 1 ? crashes <= 1 : crashes == 2)
            }
        }

        /// A token host whose node is cut off does not know a new key, but can begin a digest.
        @Test(arguments: 0..<3) func aKeyIsDigestedWhereItIsKnown(holder: Int) throws {
            let network = try Stage.network()
            network.change { directory in
                directory.keys[0].replicas = (0..<3).map {
                    .init(endpoint: UInt32($0), identifier: [$0 == holder ? 7 : 8, UInt8($0)])
                }
            }
            let application = try Application(network: network)
            let session = application.session
            var (prefix, output): ([UInt8], [UInt8]) = ([1, 2, 3], Array(repeating: 0, count: 32))
            var length: CK_ULONG = 32
            let expected = "f3e26178596074b9fea316348294be425a77bbb57a4a0f30ffa7970aae1649e3"
            for _ in 0..<4 {
                #expect(application.initialize(0x250) { cDigestInit(session, $0) } == CKR_OK)
                #expect(cDigestUpdate(session, &prefix, 3) == CKR_OK)
                #expect(cDigestKey(session, 1) == CKR_OK)
                #expect(cDigestFinal(session, &output, &length) == CKR_OK)
                #expect(Hex.encode(output) == expected)
            }
        }

        @Test(arguments: [(CKR_KEY_NOT_NEEDED, 1), (CKR_DATA_LEN_RANGE, 3)])
        func errorsOfTheRequestAreTriedElsewhereOnlyIfALimitMayBeTheCause(_ value: CK_RV, _ requests: Int)
            throws
        {
            let application = try Application()
            for host in application.network.hosts { host.behave(.answers(value)) }
            let before = application.network.hosts.reduce(0) { $0 + $1.state.withLock { $0.requests } }
            #expect(throws: Application.Failed.self) { try application.mac([1]) }
            let after = application.network.hosts.reduce(0) { $0 + $1.state.withLock { $0.requests } }
            #expect(after == before + requests)
        }

        @Test func whenNobodyAnswersTheCallEndsWithAnHonestCode() throws {
            let application = try Application(network: Stage.network(deadlineMilliseconds: 120))
            for host in application.network.hosts { host.behave(.frozen) }
            #expect(application.signInit() == CKR_OK)
            var data: [UInt8] = [1]
            var signature = [UInt8](repeating: 0, count: 16)
            var length: CK_ULONG = 16
            #expect(cSign(application.session, &data, 1, &signature, &length) == CKR_DEVICE_ERROR)
            for host in application.network.hosts { host.behave(.answers(CKR_DEVICE_MEMORY)) }
            #expect(application.signInit() == CKR_OK)
            #expect(cSign(application.session, &data, 1, &signature, &length) == CKR_DEVICE_MEMORY)
            for host in application.network.hosts { host.behave(.well) }
            #expect(try application.mac([1]).count == 16)
        }

        /// A restarted host has neither the login nor the objects; the application keeps both.
        @Test func derivedKeysAreMadeAnewAfterRestartsAndElsewhere() throws {
            let application = try Application()
            let derived = try application.derive([UInt8](repeating: 5, count: 16))
            let twice = try application.derive([UInt8](repeating: 6, count: 16), base: derived)
            let wanted = try application.mac([7], key: twice)
            for _ in 0..<3 {
                for host in application.network.hosts { host.restart() }
                #expect(try application.mac([7], key: twice) == wanted)
            }
            for survivor in 0..<3 {
                for (index, host) in application.network.hosts.enumerated() {
                    host.behave(index == survivor ? .well : .down)
                }
                #expect(try application.mac([7], key: twice) == wanted)
            }
        }

        @Test func aKeyThatWasCreatedAgainLeavesNoEarlierCopy() throws {
            let application = try Application()
            let host = application.network.hosts[0]
            for other in application.network.hosts.dropFirst() { other.behave(.down) }
            let derived = try application.derive([UInt8](repeating: 5, count: 16))
            let wanted = try application.mac([7], key: derived)
            for _ in 0..<3 {
                host.behave(.answers(CKR_DEVICE_REMOVED))
                #expect(throws: (any Error).self) { try application.mac([7], key: derived) }
                host.behave(.well)
                #expect(try application.mac([7], key: derived) == wanted)
                #expect(host.objectCount == 1)
            }
        }

        @Test func aGeneratedKeyIsLostWithItsEndpoint() throws {
            let application = try Application(network: Stage.network(deadlineMilliseconds: 150))
            var generated: CK_OBJECT_HANDLE = 0
            let template = [WireAttribute(0x161, bytes: ulongBytes(16)), WireAttribute(0x108, bytes: [1])]
            try application.check(
                application.initialize(0x1080) { mechanism in
                    withTemplate(template) {
                        cGenerateKey(application.session, mechanism, $0, $1, &generated)
                    }
                })
            #expect(try application.mac([1], key: generated).count == 16)
            for host in application.network.hosts { host.restart() }
            #expect(application.signInit(key: generated) == CKR_OK)
            var data: [UInt8] = [1]
            var signature = [UInt8](repeating: 0, count: 16)
            var length: CK_ULONG = 16
            let outcome = cSign(application.session, &data, 1, &signature, &length)
            #expect([CKR_KEY_HANDLE_INVALID, CKR_OBJECT_HANDLE_INVALID].contains(outcome))
        }

        @Test func encryptionInPiecesGoesOnElsewhere() throws {
            let application = try Application()
            let iv = [UInt8](repeating: 3, count: 16)
            var plain = [UInt8](repeating: 9, count: 160)
            var wanted = [UInt8](repeating: 0, count: 200)
            var length: CK_ULONG = 200
            #expect(application.initialize(0x1085, iv) { cEncryptInit(application.session, $0, 1) } == CKR_OK)
            #expect(cEncrypt(application.session, &plain, 160, &wanted, &length) == CKR_OK)
            wanted = Array(wanted.prefix(Int(length)))
            for lossy in [SoftHSMHost.Behavior.down, .losesReplies, .frozen] {
                #expect(
                    application.initialize(0x1085, iv) { cEncryptInit(application.session, $0, 1) } == CKR_OK)
                var result: [UInt8] = []
                var output = [UInt8](repeating: 0, count: 200)
                for piece in 0..<10 {
                    if piece == 5 {
                        // Whoever has the stream is lost; the others are well.
                        for host in application.network.hosts {
                            host.behave(host.state.withLock { $0.streams.isEmpty } ? .well : lossy)
                        }
                    }
                    length = 200
                    #expect(cEncryptUpdate(application.session, &plain, 16, &output, &length) == CKR_OK)
                    result += output.prefix(Int(length))
                }
                length = 200
                #expect(cEncryptFinal(application.session, &output, &length) == CKR_OK)
                result += output.prefix(Int(length))
                #expect(result == wanted)
                for host in application.network.hosts {
                    host.behave(.well)
                    host.restart()
                }
            }
        }

        @Test func aLongEncryptionIsReplayedOnItsOnlyEndpoint() throws {
            let network = try Stage.network()
            network.change { $0.keys[0].replicas.removeAll { $0.endpoint != 0 } }
            let application = try Application(network: network)
            func encrypt(restartingAfter lost: Int?) throws -> [UInt8] {
                let iv = [UInt8](repeating: 3, count: 16)
                try application.check(
                    application.initialize(0x1085, iv) { cEncryptInit(application.session, $0, 1) })
                var output = [UInt8](repeating: 0, count: 100_100)
                var length: CK_ULONG = 0
                for number in 0..<5 {
                    var piece = [UInt8](repeating: UInt8(number), count: 100_000)
                    length = 100_100
                    try application.check(
                        cEncryptUpdate(application.session, &piece, 100_000, &output, &length))
                    if number == lost { network.hosts[0].restart() }
                }
                try application.check(cEncryptFinal(application.session, &output, &length))
                return Array(output.prefix(Int(length)))
            }
            #expect(try encrypt(restartingAfter: 3) == encrypt(restartingAfter: nil))
            // The finished operations have returned their memory.
            #expect(
                try Library.entered().library(ofSession: application.session).replayBudget.reserve(
                    ProviderLimits.totalReplayBytes))
        }

        @Test func anEncryptionThatIsTooLongToKeepFailsWithItsEndpoint() throws {
            let application = try Application()
            #expect(
                try Library.entered().library(ofSession: application.session).replayBudget.reserve(
                    ProviderLimits.totalReplayBytes))
            let iv = [UInt8](repeating: 3, count: 16)
            var piece = [UInt8](repeating: 9, count: 100_000)
            var output = [UInt8](repeating: 0, count: 100_100)
            #expect(application.initialize(0x1085, iv) { cEncryptInit(application.session, $0, 1) } == CKR_OK)
            for _ in 0..<4 {
                var length: CK_ULONG = 100_100
                #expect(cEncryptUpdate(application.session, &piece, 100_000, &output, &length) == CKR_OK)
            }
            for host in application.network.hosts { host.restart() }
            var length: CK_ULONG = 100_100
            #expect(
                cEncryptUpdate(application.session, &piece, 100_000, &output, &length) == CKR_DEVICE_ERROR)
            #expect(
                cEncryptUpdate(application.session, &piece, 100_000, &output, &length)
                    == CKR_OPERATION_NOT_INITIALIZED)
        }

        @Test func endpointsOutOfServiceOrWithoutTheKeyAreNotUsed() throws {
            let application = try Application()
            application.network.change { directory in
                directory.endpoints[0].service = .out
                directory.keys[0].replicas.removeAll { $0.endpoint == 1 }
            }
            let before = application.network.hosts.map { $0.state.withLock { $0.requests } }
            for _ in 0..<6 { _ = try application.mac([1]) }
            let after = application.network.hosts.map { $0.state.withLock { $0.requests } }
            #expect(after[0] == before[0])
            #expect(after[1] == before[1])
            #expect(after[2] >= before[2] + 6)
        }

        @Test func aKeyWhoseHSMsAreOutOfServiceIsUnavailable() throws {
            let application = try Application()
            func failure() -> CK_RV? {
                #expect(throws: Application.Failed.self) { try application.mac([1]) }?.value
            }
            application.network.change { directory in
                directory.endpoints[0].service = .out
                directory.keys[0].replicas.removeAll { $0.endpoint != 0 }
            }
            #expect(failure() == CKR_DEVICE_ERROR)
            application.network.change { $0.keys[0].replicas = [] }
            #expect(failure() == CKR_KEY_HANDLE_INVALID)
        }

        @Test func anOperationGoesWhereItsMechanismIs() throws {
            let application = try Application()
            let mechanism = MechanismDescription(
                type: 0x108A, minimumKeySize: 16, maximumKeySize: 32, flags: 0x800)
            application.network.change { $0.offers = [.init(mechanism: mechanism, endpoints: [1])] }
            let before = application.network.hosts.map { $0.state.withLock { $0.requests } }
            for _ in 0..<6 { _ = try application.mac([1]) }
            let after = application.network.hosts.map { $0.state.withLock { $0.requests } }
            #expect(after[0] == before[0] && after[2] == before[2] && after[1] >= before[1] + 6)
            // What only others have is listed no more.
            var info = CK_MECHANISM_INFO()
            #expect(cGetMechanismInfo(TestSlot.id, 0x1085, &info) == CKR_MECHANISM_INVALID)
            // If no HSM lists it, the HSMs decide.
            application.network.change { $0.offers[0].endpoints = [] }
            _ = try application.mac([1])
            for host in application.network.hosts { host.behave(.answers(CKR_MECHANISM_INVALID)) }
            #expect(application.signInit() == CKR_OK)
            var (data, signature, length): ([UInt8], [UInt8], CK_ULONG) = (
                [1], .init(repeating: 0, count: 16), 16
            )
            #expect(cSign(application.session, &data, 1, &signature, &length) == CKR_MECHANISM_INVALID)
        }

        /// The directory may not know it yet.
        @Test func aTokenWithoutTheMechanismIsPassedOver() throws {
            let application = try Application()
            let wanted = try application.mac([1])
            for host in application.network.hosts.prefix(2) { host.behave(.answers(CKR_MECHANISM_INVALID)) }
            for _ in 0..<6 { #expect(try application.mac([1]) == wanted) }
            for host in application.network.hosts { host.behave(.answers(CKR_MECHANISM_INVALID)) }
            #expect(throws: Application.Failed.self) { try application.mac([1]) }
        }

        @Test func manyThreadsWithSessionsOfTheirOwnAgree() async throws {
            let application = try Application()
            let wanted = try application.mac([1, 2, 3])
            let results = await withTaskGroup(of: Bool.self) { group in
                for _ in 0..<8 {
                    group.addTask {
                        var session: CK_SESSION_HANDLE = 0
                        guard
                            cOpenSession(TestSlot.id, CK_FLAGS(CKF_SERIAL_SESSION), nil, nil, &session)
                                == CKR_OK
                        else {
                            return false
                        }
                        for _ in 0..<50 {
                            var mechanism = CK_MECHANISM(
                                mechanism: 0x108A, pParameter: nil, ulParameterLen: 0)
                            guard cSignInit(session, &mechanism, 1) == CKR_OK else { return false }
                            var data: [UInt8] = [1, 2, 3]
                            var signature = [UInt8](repeating: 0, count: 16)
                            var length: CK_ULONG = 16
                            guard cSign(session, &data, 3, &signature, &length) == CKR_OK, signature == wanted
                            else {
                                return false
                            }
                        }
                        return cCloseSession(session) == CKR_OK
                    }
                }
                return await group.reduce(into: []) { $0.append($1) }
            }
            #expect(results.allSatisfy { $0 })
        }

        @Test func aThousandSessionsAreOpenAtOnce() throws {
            _ = try Application()
            var sessions = [CK_SESSION_HANDLE](repeating: 0, count: 1_000)
            for index in sessions.indices {
                #expect(
                    cOpenSession(TestSlot.id, CK_FLAGS(CKF_SERIAL_SESSION), nil, nil, &sessions[index])
                        == CKR_OK)
            }
            #expect(Set(sessions).count == 1_000)
            #expect(cCloseAllSessions(TestSlot.id) == CKR_OK)
        }
    }
}
