import ClusterModel
import Glibc
import OperationWire
import PKCS11

// What follows a password check, and what a client may list before and after it.

extension DataService {
    private static let pollMicroseconds: UInt32 = 20_000

    /// Records the result of a password check and calls `answer` once, on any thread.
    func complete(
        _ claim: LoginClaim, as accepted: UserLogin?, of client: DataClient, session: UInt64,
        until deadline: HostInstant,
        answer: @escaping @Sendable (ReturnValue) -> Void
    ) {
        guard let accepted else {
            activity.noteFailedLogin(
                user: login.users.user(named: claim.name)?.name, source: client.caller(among: nodes).source,
                cause: login.users.causeOfRejecting(claim))
            return answer(.pinIncorrect)
        }
        let finish: @Sendable () -> Void = {
            answer(client.logIn(accepted, session: session) ? .ok : .userAlreadyLoggedIn)
        }
        if claim.isOlderProvider { activity.noteOlderProvider() }
        guard claim.isOlderProvider, let policy, policy.access.hidesDefaultPartition else { return finish() }
        // It would see a token without keys, so it waits until the nodes list them in the shared directory.
        guard !policy.access.rejectsOlderProviders else { return answer(.functionNotSupported) }
        try? OwnedThread.start {
            while policy.access.hidesDefaultPartition {
                guard HostInstant.now < deadline else { return answer(.deviceError) }
                usleep(Self.pollMicroseconds)
            }
            finish()
        }
    }

    func listObjects(page: UInt32, for client: DataClient) throws(DataRefusal) -> OperationReply.Body {
        // A node asks only to find out whether this token host supports partitions.
        guard !client.isNode(among: nodes) else { return .none }
        if let index = ObjectListChanges.index(requestedBy: page) {
            return .bytes(policy?.objectChanges(of: client.partition, after: index, isPublic: false) ?? [])
        }
        guard page == 0 else { return .bytes(client.page(Int(page), of: nil)) }
        guard let list = policy?.objectList(of: client.partition) else { throw DataRefusal(.deviceError) }
        return .bytes(client.page(0, of: list))
    }

    func listPublicObjects(of slot: SlotNumber, page: UInt32, for client: DataClient) throws(DataRefusal)
        -> OperationReply.Body
    {
        let index: UInt64? = ObjectListChanges.index(requestedBy: page)
        guard let peer = client.identity(among: nodes), let policy,
            let list = index.map({ policy.objectChanges(of: slot, after: $0, isPublic: true) })
                ?? policy.publicObjectList(of: slot)
        else { throw DataRefusal(.deviceError) }
        // The provider keeps the result for as long as the list's digest holds, so the users must not be older than
        // the list. The node writes them first.
        _ = policy.reload()
        let isMember = policy.access.users.contains { $0.isBound(to: peer, in: slot) }
        guard index == nil else { return .bytes(isMember ? list : []) }
        let visible = list.prefix(isMember ? list.count : ObjectListHeader.bytes)
        let size = ObjectListHeader.pageBytes
        return .bytes(Array(visible.dropFirst(Int(page) * size).prefix(size)))
    }

    /// The connected applications that this client may know about.
    func reports(for client: DataClient) -> [ClientReport] {
        let all = clients.all
        if login.isRequired { for other in all { other.checkLogin(in: login.users) } }
        guard !client.isOperator(among: nodes) else { return all.map(\.report) }
        guard
            client.role != nil
                || client.partition == Partition.defaultSlot && policy?.access.hidesDefaultPartition != true
        else { return [] }
        return all.filter { $0.partition == client.partition }.map(\.report)
    }

    func count(_ count: Int, usesOf key: [UInt8], by client: DataClient, isCheck: Bool) {
        client.counter {
            activity.counter(
                for: client.isNode(among: nodes)
                    ? nil : client.caller(among: nodes))
        }.add(count, to: key, isCheck: isCheck)
    }
}
