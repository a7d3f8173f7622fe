import OperationWire

// Every node sends its directory, and the application uses only the newest. A whole directory is therefore decoded when
// it is first used or changed.

/// The directory that a node has sent on one connection.
struct ReceivedDirectory {
    private enum Content {
        case encoded([UInt8])
        case decoded(Directory)
    }

    private var content: Content?
    private var incoming: [UInt8] = []
    private var incomingTotal: Int = 0

    /// 0 while there is none.
    var epoch: UInt64 {
        switch content {
        case nil: 0
        case .encoded(let bytes): Directory.epoch(ofEncoded: bytes)
        case .decoded(let directory): directory.epoch
        }
    }

    /// Nil if there is none, or if it is malformed.
    mutating func decoded() -> Directory? {
        if case .encoded(let bytes) = content, let directory = try? Directory(decoding: bytes) {
            content = .decoded(directory)
        }
        guard case .decoded(let directory) = content else { return nil }
        return directory
    }

    /// Keeps what a copy has decoded, unless another directory has arrived since the copy was made.
    mutating func keep(decodedBy copy: ReceivedDirectory) {
        if case .encoded = content, copy.epoch == epoch { content = copy.content }
    }

    mutating func take(piece: [UInt8], offset: Int, total: Int) throws(WireError) {
        guard total <= ApplicationLinkLimits.directoryBytes else { throw .tooLarge }
        if offset == 0 { (incoming, incomingTotal) = ([], total) }
        guard total == incomingTotal, offset == incoming.count, offset + piece.count <= total else {
            throw .wrongFormat
        }
        incoming += piece
        guard incoming.count == total else { return }
        let message: [UInt8] = exchange(&incoming, with: [])
        guard Directory.areChanges(message) else { return content = .encoded(message) }
        guard var directory = decoded() else { throw .wrongFormat }
        try directory.apply(changes: message)
        content = .decoded(directory)
    }
}
