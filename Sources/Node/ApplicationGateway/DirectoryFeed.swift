import OperationWire

// An application gets the whole directory once, and then its changes. It is connected to every node, but needs the
// changes to objects from only one. The others send it a notice, so that it can tell when that node falls behind.

/// Brings the directory of one remote application up to date.
struct DirectoryFeed {
    /// Nil if the application does not understand changes.
    var isFollowed: Bool?
    /// What the application has once the frames so far have arrived.
    private var sent: PublishedDirectory.Version?
    private var noticedGeneration: UInt64 = 0
    private var transfer: (bytes: [UInt8], offset: Int, version: PublishedDirectory.Version)?

    var sentGeneration: UInt64 { sent?.generation ?? 0 }
    var isTransferring: Bool { transfer != nil }

    /// - Parameter required: The application waits for this generation.
    mutating func nextFrame(of published: inout PublishedDirectory, required: UInt64) -> ApplicationFrame? {
        if transfer == nil, let latest = published.latest, latest.generation != sentGeneration {
            if isFollowed == false, required <= sentGeneration,
                published.areChangesOptional(since: sentGeneration)
            {
                defer { noticedGeneration = latest.generation }
                return noticedGeneration == latest.generation
                    ? nil : .directoryNotice(epoch: latest.directory.epoch)
            }
            transfer = published.message(since: isFollowed == nil ? nil : sent).map { ($0, 0, latest) }
        }
        guard let (bytes, offset, version) = transfer else { return nil }
        let end: Int = min(bytes.count, offset + ApplicationLinkLimits.directoryPieceBytes)
        transfer = end < bytes.count ? (bytes, end, version) : nil
        if transfer == nil { sent = version }
        return .directory(
            total: UInt32(bytes.count), offset: UInt32(offset), piece: Array(bytes[offset..<end]))
    }
}
