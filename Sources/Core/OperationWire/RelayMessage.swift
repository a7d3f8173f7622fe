// What gateways exchange over the peer link: the frames of the application protocol, each with the client on whose
// behalf it is sent. Nodes trust each other to have authenticated that client.

/// A client of the token hosts, as authenticated by the node that it connected to.
package struct GatewayClient: Hashable, Sendable {
    package enum Privilege: UInt8, Hashable, Sendable {
        /// Admitted only by token hosts that require a login.
        case application = 1
        /// A local process of the service's user or of root.
        case serviceUser
        /// A node that acts for a caller of its management API.
        case node
    }

    /// The certificate's name, or the local user.
    package var name: String
    /// Chosen by the client. It distinguishes processes that have the same name.
    package var secret: [UInt8]
    package var privilege: Privilege

    package init(name: String, secret: [UInt8], privilege: Privilege) {
        self.name = name
        self.secret = secret
        self.privilege = privilege
    }

    package static func secret(using generator: inout some RandomNumberGenerator) -> [UInt8] {
        var writer = ByteWriter()
        while writer.bytes.count < ApplicationLinkLimits.secretBytes {
            writer.write(generator.next() as UInt64)
        }
        return writer.bytes
    }
}

/// One message between the gateways of two nodes.
package struct RelayMessage: Hashable, Sendable {
    /// The frame kind on the peer link.
    package static let kind: UInt16 = 20

    package var frame: ApplicationFrame
    /// Nil for replies and status.
    package var client: GatewayClient?
    /// The client's process and address, for reports.
    package var origin: String

    package init(_ frame: ApplicationFrame, for client: GatewayClient? = nil, origin: String = "") {
        self.frame = frame
        self.client = client
        self.origin = origin
    }

    package func encode() throws(WireError) -> [UInt8] {
        var body = try frame.encode()
        defer { body.wipe() }
        var writer = ByteWriter(capacity: body.count + 512)
        writer.write(client?.privilege.rawValue ?? 0)
        if let client {
            writer.write(client.name)
            writer.write(client.secret)
        }
        writer.write(origin)
        writer.append(body)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(WireError) {
        self = try decodeBytes(bytes) { raw throws(WireError) in
            var reader = ByteReader(raw)
            let tag = try reader.byte()
            var client: GatewayClient?
            if tag != 0 {
                guard let privilege = GatewayClient.Privilege(rawValue: tag) else {
                    throw .unknownTag(UInt64(tag))
                }
                client = GatewayClient(
                    name: try reader.text(limit: DirectoryLimits.textBytes),
                    secret: try reader.bytes(limit: ApplicationLinkLimits.secretBytes), privilege: privilege)
            }
            let origin = try reader.text(limit: DirectoryLimits.textBytes)
            guard Int(try reader.uint32()) == reader.remaining else { throw .truncated }
            let body = UnsafeRawBufferPointer(rebasing: raw.suffix(reader.remaining))
            return RelayMessage(try ApplicationFrame(decoding: body), for: client, origin: origin)
        }
    }
}
