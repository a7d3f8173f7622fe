import OperationWire

extension KeyTable {
    /// The key at a position in the order of the numbers.
    subscript(position: Int) -> Directory.Key {
        get { Array(self)[position] }
        set {
            remove(self[position].number)
            insert(newValue)
        }
    }
}
