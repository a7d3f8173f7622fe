import ClusterModel
import OperationWire
import Testing

@testable import ApplicationGateway

@Suite struct RelayedLoginTests {
    private static let key = ObjectReference.clusterKey(objectClass: CKO.SECRET_KEY, identifier: [1])
    private static let sessionKey = ObjectReference.hostObject(handle: 1, incarnation: 1)
    private let peer = NodeID(2)

    /// Sends an operation, which the token host accepts unless `fails`. Returns whether it reached the token host.
    @discardableResult
    private func send(
        _ operation: OperationWire.Operation, from peer: NodeID?, _ login: inout RelayedLogin,
        fails: Bool = false
    ) -> Bool {
        let request = OperationRequest(number: 1, session: 1, deadlineMilliseconds: 1, operation: operation)
        guard case .send(let change) = login.judge(request, from: peer) else { return false }
        if let change, !fails { login.confirm(change, from: peer) }
        return true
    }

    /// Whether a path can use a cluster key and a session key.
    private func access(from peer: NodeID?, _ login: RelayedLogin) -> [Bool] {
        var login = login
        return [Self.key, Self.sessionKey].map {
            send(
                .data(.decrypt, key: $0, WireMechanism(CKM.AES_ECB), input: [], signature: []), from: peer,
                &login)
        }
    }

    @Test func aPeerUsesALoginOnlyAfterRelayingItsPassword() {
        var login = RelayedLogin()
        #expect(access(from: peer, login) == [false, true])
        send(.logIn(user: [1], password: [1]), from: nil, &login)
        #expect(access(from: nil, login) == [true, true] && access(from: peer, login) == [false, false])
        send(.logIn(user: [1], password: [2]), from: peer, &login, fails: true)
        #expect(access(from: peer, login) == [false, false])
        send(.logIn(user: [1], password: [1]), from: peer, &login)
        #expect(
            access(from: peer, login) == [true, true] && access(from: NodeID(3), login) == [false, false])
        send(.logOut, from: nil, &login)
        #expect(access(from: peer, login) == [false, true])
    }

    @Test func anotherUsersPasswordGivesAPeerNothing() {
        var login = RelayedLogin()
        send(.logIn(user: [2], password: [2]), from: peer, &login)
        send(.logIn(user: [1], password: [1]), from: nil, &login)
        #expect(access(from: peer, login) == [false, false])
        send(.logOut, from: peer, &login, fails: true)
        #expect(access(from: peer, login) == [false, false])
    }

    @Test func aNodeWithoutALoginNeitherDecryptsNorExports() {
        let mechanism = WireMechanism(CKM.AES_ECB)
        let operations: [OperationWire.Operation] = [
            .data(.sign, key: Self.key, mechanism, input: [], signature: []),
            .data(.decrypt, key: Self.key, mechanism, input: [], signature: []),
            .wrap(wrappingKey: Self.sessionKey, mechanism, key: Self.key),
            .getAttributes(Self.key, types: []),
        ]
        #expect(operations.map(\.isUsedByNodes) == [true, false, false, false])
    }
}
