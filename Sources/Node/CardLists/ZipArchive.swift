import CSpreadsheet
import Foundation

// The ZIP container of a workbook, through libzip. A part's declared size is checked before it is unpacked, and is
// enforced while it is read, because libzip compares the two only at the end.

final class ZipArchive {
    let name: String
    private let zip: CZip
    private let archive: OpaquePointer
    private let limit: Int
    private var unpacked = 0

    init(_ input: ListInput, limit: Int) throws(ListError) {
        let zip = try Self.library()
        self.zip = zip
        let source =
            if let path = input.path { zip.source_file_create(path, 0, -1, nil) } else {
                Self.source(input.head, zip)
            }
        guard let source, let archive = zip.open_from_source(source, ZIP_RDONLY, nil) else {
            zip.source_free(source)
            throw ListError(
                "\(input.name) is not a readable workbook.",
                remedy: "Check that the file is complete. A workbook cannot be read from a pipe.")
        }
        (name, self.archive, self.limit) = (input.name, archive, limit)
    }

    deinit { zip.discard(archive) }

    func damaged(_ reason: String) -> ListError {
        ListError(
            "\(name) is not a valid .xlsx workbook: \(reason).", remedy: "Save it again as .xlsx or CSV.")
    }

    func open(_ path: String, limit partLimit: Int = .max) throws(ListError) -> Part {
        var status = zip_stat_t()
        guard zip.stat(archive, path, ZIP_FL_NOCASE, &status) == 0 else {
            throw damaged("a required part is missing")
        }
        guard status.size <= min(limit - unpacked, partLimit) else {
            throw ListError(
                "\(name) exceeds the limit of \(min(limit, partLimit) >> 20) MiB when unpacked.",
                remedy: "Split the workbook, or save it as CSV.")
        }
        unpacked += Int(status.size)
        guard let file = zip.fopen_index(archive, status.index, 0) else {
            throw damaged("a part cannot be unpacked")
        }
        return Part(archive: self, file: file, size: Int(status.size))
    }

    final class Part {
        let archive: ZipArchive
        private let file: OpaquePointer
        private var remaining: Int

        fileprivate init(archive: ZipArchive, file: OpaquePointer, size: Int) {
            (self.archive, self.file, remaining) = (archive, file, size)
        }

        deinit { _ = archive.zip.fclose(file) }

        /// The next bytes; empty at the end.
        func read() throws(ListError) -> [CChar] {
            var chunk = [CChar](repeating: 0, count: ListLimits.chunkBytes)
            let count = Int(archive.zip.fread(file, &chunk, UInt64(ListLimits.chunkBytes)))
            guard (0...remaining).contains(count) else { throw archive.damaged("a part is corrupt") }
            remaining -= count
            chunk.removeLast(chunk.count - count)
            return chunk
        }
    }

    /// Builds an archive in memory.
    static func pack(_ parts: [(path: String, content: String)]) throws(ListError) -> Data {
        let zip = try library()
        let failure = ListError("Cannot create the workbook.", remedy: "Use CSV instead.")
        guard let output = zip.source_buffer_create(nil, 0, 0, nil) else { throw failure }
        defer { zip.source_free(output) }
        guard let archive = zip.open_from_source(output, ZIP_TRUNCATE, nil) else { throw failure }
        zip.source_keep(output)
        let isAdded = parts.allSatisfy { path, content in
            guard let source = source(Array(content.utf8), zip) else { return false }
            let index = zip.file_add(archive, path, source, 0)
            if index < 0 { zip.source_free(source) }
            return index >= 0 && zip.set_file_compression(archive, UInt64(index), ZIP_CM_DEFLATE, 3) == 0
        }
        guard isAdded, zip.close(archive) == 0 else {
            zip.discard(archive)
            throw failure
        }
        var status = zip_stat_t()
        guard zip.source_stat(output, &status) == 0, zip.source_open(output) == 0 else { throw failure }
        defer { _ = zip.source_close(output) }
        var bytes = [UInt8](repeating: 0, count: Int(status.size))
        guard zip.source_read(output, &bytes, status.size) == status.size else { throw failure }
        return Data(bytes)
    }

    private static func library() throws(ListError) -> CZip {
        var zip = CZip()
        guard CZip_load(&zip) else {
            throw ListError(
                "Workbooks require libzip, which cannot be loaded.", remedy: "Install it, or use CSV.")
        }
        return zip
    }

    /// A source that owns a copy of the bytes.
    private static func source(_ bytes: [UInt8], _ zip: CZip) -> OpaquePointer? {
        guard let copy = malloc(bytes.count) else { return nil }
        memcpy(copy, bytes, bytes.count)
        let source = zip.source_buffer_create(copy, UInt64(bytes.count), 1, nil)
        if source == nil { free(copy) }
        return source
    }
}
