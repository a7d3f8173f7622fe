// What a node needs from an etcd client. `hsmclusterd` supplies the implementation, so that `Coordinator` can be
// compiled before the HTTP client.

package protocol EtcdExecutor: Sendable {
    typealias Completion = @Sendable (EtcdResult.Response) -> Void

    /// Describes the prefix and the etcd cluster for the operator.
    var target: String { get }
    /// The endpoints that failed the last `checkEndpoints`.
    var unreachableEndpoints: [String] { get }

    /// Does not block. `completion` runs on another thread.
    func execute(_ request: EtcdCall.Request, _ completion: @escaping Completion)
    /// Contacts every member, so that a wrong address is noticed before a failover needs it. Does not block.
    func checkEndpoints()
    /// Reconnects if the certificates or the password have changed and are usable. Blocks on the file system.
    func reloadCredentials()
}
