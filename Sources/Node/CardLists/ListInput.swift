import Foundation

// The bytes of a list, from a file, a pipe or memory, and the options for interpreting them.

package struct ListOptions: Sendable {
    /// For each field, the heading or the position (1, 2, … or A, B, …) of its column.
    package var columns: [String: String] = [:]
    /// Headings of columns that are not read.
    package var ignoredColumns: [String] = []
    package var hasNoHeader = false
    package var encoding: TextEncoding?
    package var sheet: String?
    package var rowLimit = ListLimits.rows
    package var unpackedLimit = ListLimits.unpackedBytes

    package init() {}
}

package final class ListInput {
    /// The name used in messages.
    package let name: String
    /// The file; nil for a list in memory.
    let path: String?
    /// The first bytes of a file, or the whole list in memory.
    private(set) var head: [UInt8] = []
    private let handle: FileHandle?
    private var position = 0

    package init(path: String) throws(ListError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw ListError("Cannot read \(path): \(String(cString: strerror(errno))).")
        }
        name = path
        self.path = path
        handle = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
        var status = stat()
        if fstat(descriptor, &status) == 0, status.st_size > ListLimits.fileBytes { throw tooLarge }
        head = try readFile()
    }

    package init(name: String, bytes: [UInt8]) {
        self.name = name
        (path, handle, head) = (nil, nil, bytes)
    }

    /// The next bytes; empty at the end.
    func read() throws(ListError) -> [UInt8] {
        let chunk =
            position < head.count ? Array(head[position...].prefix(ListLimits.chunkBytes)) : try readFile()
        position += chunk.count
        guard position <= ListLimits.fileBytes else { throw tooLarge }
        return chunk
    }

    private func readFile() throws(ListError) -> [UInt8] {
        do {
            return Array(try handle?.read(upToCount: ListLimits.chunkBytes) ?? Data())
        } catch {
            throw ListError("Cannot read \(name).", remedy: "Specify a CSV or .xlsx file.")
        }
    }

    private var tooLarge: ListError {
        ListError("\(name) is larger than \(ListLimits.fileBytes >> 20) MiB.", remedy: "Split the file.")
    }
}

/// A row with at least one cell that is not empty.
struct RawRow {
    var line: Int
    var cells: [String]
    /// Columns whose cell has no definite text, such as a spreadsheet error.
    var brokenCells: [Int] = []
}

/// Cells that are merged over several rows. Only the first row has the value.
struct MergedCells {
    var firstLine: Int
    var columns: ClosedRange<Int>
}

protocol RowSource: AnyObject {
    func next() throws(ListError) -> RawRow?
    /// Complete after the last row has been read.
    var mergedCells: [MergedCells] { get }
}
