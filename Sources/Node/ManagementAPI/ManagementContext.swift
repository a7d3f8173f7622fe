// Hummingbird makes one of these for each request. It keeps the connection, from which the caller's
// certificate is read, and the caller once it is known; nil for somebody who shows nothing.

import ClusterModel
import Hummingbird
import NIOCore

struct ManagementContext: RequestContext {
    var coreContext: CoreRequestContextStorage
    let channel: any Channel
    var caller: Caller?
    /// The trace that the request belongs to.
    var trace = ""
    /// The origin of a page that may not do what it asks for; nil for everybody else.
    var refusedOrigin: String?

    /// The client certificate of the connection, even if it was rejected.
    var certificate: CertificateID?

    /// The caller's address and certificate, for the audit log.
    var source: String {
        (channel.remoteAddress?.ipAddress ?? "unknown")
            + (certificate.map { " (certificate \($0.serial))" } ?? "")
    }

    func event(
        _ kind: AuditEvent.Kind, _ action: String, _ subject: String = "", outcome: String = "done",
        count: Int = 1
    ) -> AuditEvent {
        AuditEvent(
            kind, actor: caller?.actor ?? AuditEvent.unknownActor, action: action, subject: subject,
            outcome: outcome, source: source, count: count)
    }

    init(source: ApplicationRequestContextSource) {
        coreContext = .init(source: source)
        channel = source.channel
    }
}
