// Applications run for months, longer than a certificate may be good for.

import ClusterModel
import Synchronization
import TransportSecurity

/// Who an application is to the nodes. Its files are read again for every link, so that renewed ones need no
/// restart.
final class ClientIdentity: Sendable {
    /// Whom the certificate names.
    let name: CertificateName
    private let files: TransportIdentity
    private let context: Mutex<TLSContext>
    private let sharedChannelContext: Mutex<ChannelContext?> = Mutex(nil)

    /// - Throws: what is wrong with a file.
    init(_ files: TransportIdentity) throws(TransportSetupError) {
        let (context, name) = try TLSContext.client(files)
        self.files = files
        self.name = name
        self.context = Mutex(context)
    }

    /// Created at first use, because most short-lived applications open no channel.
    func channelContext() throws(LinkFailure) -> ChannelContext {
        if let context = sharedChannelContext.withLock({ $0 }) { return context }
        let context = try ChannelContext(role: .client)
        sharedChannelContext.withLock { $0 = context }
        return context
    }

    /// What the files say now; what they said last where that cannot be used. They may be half written, and an
    /// application may have given up the right to read them.
    func latestContext() -> TLSContext {
        let latest = try? TLSContext.client(files)
        return context.withLock { context in
            if let latest, latest.name == name { context = latest.context }
            return context
        }
    }
}
