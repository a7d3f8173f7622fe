import ClusterModel

// An older token host reads the same policy file, but knows neither partitions nor the catalog's users. Keys whose
// rules it would ignore are stored under an identifier that no HSM object has, so it cannot use them at all.

extension ObjectNumbers {
    /// In a key's rules: its partition, unless that is the default one.
    package static let partitionRule: UInt64 = 0x8000_F001
    /// In a key's rules: it is a master key.
    package static let masterKeyRule: UInt64 = 0x8000_F002
}

extension KeyPolicy {
    private static let guardedPrefix = Array("key rules, version 2:".utf8)
    private static func accessIdentifier(_ part: Int) -> [UInt8] { Array("access \(part)".utf8) }

    func storedIdentifier(_ identifier: [UInt8], _ rules: [ObjectAttribute]) -> [UInt8] {
        let isGuarded =
            !access.isEmpty
            || rules.contains {
                $0.type == ObjectNumbers.unwrapTemplate || $0.type == ObjectNumbers.partitionRule
            }
        return isGuarded ? Self.guardedPrefix + identifier : identifier
    }

    /// `keys` and `access` as the file stores them.
    var storedEntries: [([UInt8], [ObjectAttribute])] {
        var entries: [([UInt8], [ObjectAttribute])] = keys.map { (storedIdentifier($0, $1), $1) }
        let size = ApplicationObjectLimits.objectBytes
        for start in stride(from: 0, to: access.count, by: size) {
            entries.append(
                (
                    Self.accessIdentifier(start / size),
                    [ObjectAttribute(ObjectNumbers.value, Array(access[start...].prefix(size)))]
                ))
        }
        return entries
    }

    /// Reads one of `storedEntries`, in their order.
    mutating func takeEntry(_ identifier: [UInt8], _ rules: [ObjectAttribute]) {
        if let part = rules.value(ObjectNumbers.value) {
            access += part
        } else if identifier.count > KeyIdentity.byteCount, identifier.starts(with: Self.guardedPrefix) {
            keys[Array(identifier.dropFirst(Self.guardedPrefix.count))] = rules
        } else {
            keys[identifier] = rules
        }
    }
}
