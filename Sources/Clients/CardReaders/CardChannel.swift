// One card, spoken to in APDUs (ISO/IEC 7816-4).

import CPCSC

/// What a card answers.
package struct CardResponse: Hashable, Sendable {
    package var data: [UInt8]
    /// SW1 and SW2.
    package var status: UInt16

    package var isSuccess: Bool { status == 0x9000 }
}

/// A card that was opened for this program alone. Its authentication ends with the channel.
package final class CardChannel: Sendable {
    private let library: PCSCLibrary
    private let context: PCSCLibrary.Context
    private let handle: PCSCLibrary.Handle
    private let cardProtocol: UInt

    /// Takes the context over.
    init(_ library: PCSCLibrary, _ context: PCSCLibrary.Context, _ reader: String) throws(ReaderError) {
        var (handle, cardProtocol) = (0, UInt(0))
        do throws(ReaderError) {
            try PCSCLibrary.check(
                library.connect(
                    context, reader, PCSCLibrary.shared, PCSCLibrary.anyProtocol, &handle, &cardProtocol),
                "opening the card in \(reader)")
            do throws(ReaderError) {
                try PCSCLibrary.check(library.begin(handle), "locking the card in \(reader)")
            } catch {
                _ = library.disconnect(handle, PCSCLibrary.leaveCard)
                throw error
            }
        } catch {
            _ = library.release(context)
            throw error
        }
        (self.library, self.context, self.handle, self.cardProtocol) = (
            library, context, handle, cardProtocol
        )
    }

    deinit {
        _ = library.end(handle, PCSCLibrary.leaveCard)
        _ = library.disconnect(handle, PCSCLibrary.resetCard)
        _ = library.release(context)
    }

    /// Sends a command, and fetches the rest where an answer comes in parts.
    /// - Parameter answers: whether the command has an answer of its own (Le).
    package func send(
        _ instruction: UInt8, _ p1: UInt8, _ p2: UInt8, _ data: [UInt8] = [], answers: Bool = true
    ) throws(ReaderError) -> CardResponse {
        var command = [0, instruction, p1, p2]
        if !data.isEmpty { command += [UInt8(data.count)] + data }
        if answers { command.append(0) }
        defer { for index in command.indices { command[index] = 0 } }
        return try send(command)
    }

    /// Sends a whole command.
    package func send(_ command: [UInt8]) throws(ReaderError) -> CardResponse {
        var whole = CardResponse(data: [], status: 0)
        var next = command
        while true {
            let part = try exchange(next)
            whole.data += part.data
            whole.status = part.status
            // 61xx: more is there (GET RESPONSE). The card's answers are short, so this ends.
            guard part.status >> 8 == 0x61, whole.data.count < Self.longest else { return whole }
            next = [0, 0xC0, 0, 0, UInt8(truncatingIfNeeded: part.status)]
        }
    }

    private static let longest = 65_536

    private func exchange(_ command: [UInt8]) throws(ReaderError) -> CardResponse {
        var request = CPCSC_io_request(
            protocol: cardProtocol, length: UInt(MemoryLayout<CPCSC_io_request>.size))
        var answer = [UInt8](repeating: 0, count: 258)
        var length = UInt(answer.count)
        let code = library.transmit(handle, &request, command, UInt(command.count), nil, &answer, &length)
        try PCSCLibrary.check(code, "communicating with the card")
        guard length >= 2 else { throw ReaderError(.cardGone, "the card did not respond") }
        let count = Int(length)
        let status = UInt16(answer[count - 2]) << 8 | UInt16(answer[count - 1])
        return CardResponse(data: Array(answer[..<(count - 2)]), status: status)
    }
}

/// Data in tags and lengths (ISO/IEC 7816-4, BER-TLV with tags of one or two bytes).
enum TLV {
    /// The value of the first object with this tag.
    static func value(_ tag: UInt16, in data: [UInt8]) -> [UInt8]? {
        var rest = data[...]
        while var current = rest.popFirst().map(UInt16.init) {
            if current & 0x1F == 0x1F, let more = rest.popFirst() { current = current << 8 | UInt16(more) }
            guard var length = rest.popFirst().map(Int.init) else { return nil }
            if length > 0x80 {
                let bytes = length - 0x80
                guard bytes <= 2, rest.count >= bytes else { return nil }
                length = rest.prefix(bytes).reduce(0) { $0 << 8 | Int($1) }
                rest = rest.dropFirst(bytes)
            }
            guard rest.count >= length else { return nil }
            if current == tag { return Array(rest.prefix(length)) }
            rest = rest.dropFirst(length)
        }
        return nil
    }
}
