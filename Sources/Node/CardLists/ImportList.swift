import ClusterModel
import ManagementModel

// The validated cards of an import, and the requests that register them.

package struct ImportList: Sendable {
    /// The values that the cards of one request share.
    package struct Group: Hashable, Sendable {
        package var type: String
        package var states: CredentialStatus
        /// `active`, `factory` or a master key label; nil if unspecified.
        package var key: String?
        package var algorithm: CardKeyKind?

        package init(type: String, states: CredentialStatus, key: String?) {
            (self.type, self.states, self.key) = (type, states, key)
        }
    }

    package struct Card: Sendable {
        package var line: Int
        package var group: Group
        package var item: RegisterCredentials.Item
        package var name: CredentialName { CredentialName(type: group.type, serial: item.serial) }
    }

    private struct Values: Equatable {
        var group: Group
        var holder: String?
        var note: String?
        /// The row's own states and key, without the defaults.
        var cells: String
    }

    package static let fields = ["type", "serial", "holder", "states", "key", "note", "keyAlgorithm"]

    package let name: String
    package let cards: [Card]
    /// A digest of the rows, in any order. An interrupted import therefore continues under the same ID, and the list
    /// itself identifies the import to undo.
    package var id: String

    package init(
        _ reader: ListReader, defaults: Group, allowsMixedLengths: Bool, types: [CredentialTypeInfo],
        masterKeys: [String]
    ) throws(ListError) {
        func key(_ name: String) -> String? {
            [RegisterCredentials.activeKey, RegisterCredentials.factoryKey].first { $0 == name.lowercased() }
                ?? masterKeys.first { $0 == name }
        }
        let badKey = "the key must be 'factory', 'active' or the label of a master key."
        var defaults = defaults
        if let name = defaults.key {
            guard let known = key(name) else { throw ListError(badKey) }
            defaults.key = known
        }
        var rows = try CardRows(reader, types: types, defaultType: defaults.type) { row throws(ListError) in
            var values = Values(
                group: defaults, holder: row.text("holder"), note: row.text("note"), cells: "")
            if let states = try row.states() {
                (values.group.states, values.cells) = (states, "\(states.rawValue)")
            }
            if let name = row["key"] {
                guard let known = key(name) else {
                    throw ListError(
                        "\(badKey) If the column means something else, ignore it (--ignore-column key).")
                }
                values.group.key = known
                values.cells += known
            }
            if let name = row["keyAlgorithm"] {
                let plain = name.lowercased().filter { $0.isLetter || $0.isNumber }
                values.group.algorithm =
                    ["desede3", "3des", "tdes"].contains(plain) ? .tripleDES : CardKeyKind(rawValue: plain)
                guard values.group.algorithm != nil else {
                    throw ListError("keyAlgorithm must be des-ede3, aes128, aes192 or aes256")
                }
            }
            do throws(ManagementError) {
                try ChangeCredential(holder: values.holder, note: values.note).validate()
            } catch {
                throw ListError(error)
            }
            return values
        }
        for type in types where !allowsMixedLengths && type.numberFormat != .decimal {
            let entries = rows.entries.filter { $0.name.type == type.name }
            for index in WrittenSerial.shortened(entries.map(\.serial)) {
                rows.problems.add(
                    entries[index].line,
                    "the serial number \(entries[index].serial.text.quotedCell) is shorter than the others. A spreadsheet "
                        + "may have removed leading zeros. If it is correct, allow different lengths (--mixed-lengths)."
                )
            }
        }
        // A PIV card reports its number in 32 bits, so a larger one would never match a card in a reader.
        let numbered = Set(
            types.filter { $0.family == CardFamily.piv.rawValue && $0.serials == SerialForm.decimal.rawValue }
                .map(\.name))
        for entry in rows.entries
        where !allowsMixedLengths && numbered.contains(entry.name.type) && UInt32(entry.name.serial) == nil {
            rows.problems.add(
                entry.line,
                "the serial number \(entry.name.serial.quotedCell) is too large for a YubiKey. If it is correct, "
                    + "allow different lengths (--mixed-lengths).")
        }
        try rows.problems.check()
        var digest: UInt64 = 0
        cards = rows.entries.map { entry in
            var values = entry.value
            values.group.type = entry.name.type
            let hash = FNV1a.hash(
                Array("\(entry.name)\n\(values.holder ?? "")\n\(values.note ?? "")\n\(values.cells)".utf8))
            // Mixed, because sums of FNV hashes of similar rows can coincide.
            digest &+= (hash ^ hash >> 29) &* (hash | 1)
            return Card(
                line: entry.line, group: values.group,
                item: .init(serial: entry.name.serial, holder: values.holder, note: values.note))
        }
        (name, id) = (reader.name, String(digest >> 16 | 1 << 47, radix: 16))
    }

    /// Has the cluster check what only it can decide, such as whether a key can be derived. That depends only on a
    /// card's group and the length of its serial number, so one card stands for each combination.
    package func validate(with directory: some CardDirectory) async throws {
        var problems = RowProblems(name)
        for (group, cards) in Self.grouped(cards) {
            for similar in Dictionary(grouping: cards, by: \.item.serial.utf8.count).values {
                var request = requests(for: [similar[0]])[0]
                request.isCheck = true
                guard let problem = try await directory.problem(with: request) else { continue }
                let remedy =
                    group.key == nil && problem.code == .credentialState
                    ? "Specify the cards' current key; for new cards, use --card-key factory."
                    : problem.whatToDo
                let reason = "\(problem.detail) \(remedy)".replacing(
                    "for \(similar[0].item.serial) ", with: "for this card ")
                for card in similar { problems.add(card.line, reason, isConflict: true) }
            }
        }
        try problems.check()
    }

    /// The cards of each group, in the order in which the groups first occur.
    package static func grouped(_ cards: [Card]) -> [(key: Group, value: [Card])] {
        Dictionary(grouping: cards, by: \.group).sorted { $0.value[0].line < $1.value[0].line }
    }

    /// Requests that fit the API's limits. Cards are sorted, because neighbours share pages of the catalog.
    package func requests(
        for cards: [Card], _ revision: RegisterCredentials.Revision? = nil, size: Int = CredentialLimits.batch
    ) -> [RegisterCredentials] {
        var requests: [RegisterCredentials] = []
        for (group, cards) in Self.grouped(cards) {
            var request = RegisterCredentials(
                type: group.type, status: group.states, key: group.key ?? RegisterCredentials.activeKey,
                credentials: [], revision: revision)
            (request.algorithm, request.importID) = (group.algorithm, revision == .key ? nil : id)
            var bytes = 0
            for item in cards.map(\.item).sorted(by: { $0.serial < $1.serial }) {
                // Member names, and text that JSON may have to escape.
                let length =
                    40 + 2 * [item.serial, item.holder, item.note].reduce(0) { $0 + ($1?.utf8.count ?? 0) }
                if request.credentials.count == size || bytes + length > ManagementLimits.bodyBytes - 4_096 {
                    requests.append(request)
                    (request.credentials, bytes) = ([], 0)
                }
                request.credentials.append(item)
                bytes += length
            }
            requests.append(request)
        }
        return requests
    }
}
