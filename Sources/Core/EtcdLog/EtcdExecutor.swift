// What a node needs from an etcd client. `hsmclusterd` supplies the implementation, so that `Coordinator` can be
// compiled before the HTTP client.

package protocol EtcdExecutor: Sendable {
    typealias Completion = @Sendable (EtcdResult.Response) -> Void

    /// Describes the prefix and the etcd cluster for the operator.
    var target: String { get }
    /// The endpoints that failed the last `checkEndpoints`.
    var unreachableEndpoints: [String] { get }
    /// When the certificates in use expire, in seconds since 1970, by member URL or setting.
    var certificateEnds: [String: Int64] { get }

    /// Does not block. `completion` runs on another thread.
    func execute(_ request: EtcdCall.Request, _ completion: @escaping Completion)
    /// Contacts every member, so that a wrong address is noticed before a failover needs it. Does not block.
    func checkEndpoints()
    /// Reconnects if the certificates or the password have changed and are usable. Blocks on the file system.
    func reloadCredentials()
}
