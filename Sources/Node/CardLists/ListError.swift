import ManagementModel

// Errors in lists, and the limits on their size. Suppliers deliver keys in the same files as serial numbers, so a
// message quotes a cell only through `quotedCell`.

package enum ListLimits {
    package static let fileBytes = 1 << 30
    package static let rowBytes = 64 << 10
    package static let rows = 4_000_000
    /// The unpacked size of all parts that are read from a workbook.
    package static let unpackedBytes = 256 << 20
    /// The unpacked size of a workbook's shared strings, which are held in memory.
    static let sharedStringBytes = 64 << 20
    /// Reading stops after this many invalid rows.
    package static let problems = 100
    static let chunkBytes = 32 << 10
}

package struct ListError: Error, Sendable {
    package var detail: String
    package var remedy: String
    /// One message for each invalid row.
    package var rows: [String] = []
    /// Whether the rows are well-formed, but conflict with the state of the cluster.
    package var isConflict = false

    package init(_ detail: String, remedy: String = "") {
        self.detail = detail
        self.remedy = remedy
    }

    init(_ error: ManagementError) {
        self.init(String(error.detail.trimmingPrefix("The request is not valid: ")))
    }
}

/// Collects the invalid rows of a list.
package struct RowProblems {
    private let name: String
    private var problems: [(line: Int, reason: String)] = []

    private var isMalformed = false

    package init(_ name: String) { self.name = name }

    var isFull: Bool { problems.count >= ListLimits.problems }

    package mutating func add(_ line: Int, _ reason: String, isConflict: Bool = false) {
        if !isConflict { isMalformed = true }
        if !isFull { problems.append((line, reason.hasSuffix(".") ? reason : reason + ".")) }
    }

    /// Throws if any row is invalid.
    package func check() throws(ListError) {
        guard !problems.isEmpty else { return }
        var error = ListError(
            "Nothing was changed. Invalid rows: \(problems.count)\(isFull ? " or more" : "").",
            remedy: "Correct them and try again.")
        error.rows = problems.sorted { $0.line < $1.line }.map { "\(name):\($0.line): \($0.reason)" }
        error.isConflict = !isMalformed
        throw error
    }
}

extension String {
    /// The cell in quotes, or a placeholder if it could be a key in hexadecimal or Base64.
    package var quotedCell: String { mayBeKey ? "(value not shown)" : "'\(quotable)'" }

    var mayBeKey: Bool {
        let compact = replacing("0x", with: "").filter { $0.isLetter || $0.isNumber }
        if compact.split(whereSeparator: { !$0.isHexDigit }).contains(where: { $0.count >= 16 }) {
            return true
        }
        return split { !$0.isLetter && !$0.isNumber && !"+/-_".contains($0) }.contains { $0.count >= 22 }
    }
}
