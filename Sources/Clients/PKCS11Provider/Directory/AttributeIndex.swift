internal import OperationWire
internal import Synchronization

// Every change to a token object makes a new view of the directory. Building a table costs as much as many scans, so a
// view gets one only after it has been searched several times.

/// Finds the keys of one directory by label or CKA_ID. It lives as long as that directory's view.
final class AttributeIndex: Sendable {
    enum Attribute {
        case label, identifier
    }

    private struct State {
        var scans: Int = 0
        var table: [[UInt8]: [Int]]?
    }

    private static let scanLimit: Int = 16

    private let attribute: Attribute
    private let keys: [Directory.Key]
    private let state: Mutex<State> = Mutex(State())

    init(_ attribute: Attribute, of keys: [Directory.Key]) {
        self.attribute = attribute
        self.keys = keys
    }

    /// In ascending order.
    func positions(of value: [UInt8]) -> [Int] {
        let found: [Int]? = state.withLock { state in
            if state.table == nil {
                state.scans += 1
                guard state.scans > Self.scanLimit else { return nil }
                state.table = Dictionary(grouping: keys.indices) {
                    attribute == .label ? keys[$0].labelBytes : keys[$0].identifier
                }
            }
            return state.table?[value] ?? []
        }
        return found
            ?? keys.indices.filter {
                attribute == .label ? keys[$0].hasLabel(value) : keys[$0].identifier == value
            }
    }
}
