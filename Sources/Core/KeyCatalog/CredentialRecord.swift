import ClusterModel

// One card as the catalog keeps it. There may be millions, so a record is not one row of the database but a few
// dozen bytes in a leaf of many (CredentialLeaf), in a form of its own:
//
//   key length (1) | key: type number (2, big-endian), serial number | body length (1) | body
//
// A body of more than 255 bytes has the length 0, followed by its real one in two bytes, big-endian. The body is a list
// of numbers in LEB128 (DWARF 5 §7.6), followed by texts with their lengths: the holder's name, the challenge of an
// open trial and the check value of the next key; last, where there are any, the digest of the card's challenge, a
// note, and two more numbers: `traits` and the import ID.

/// One smart card.
package struct CredentialRecord: Hashable, Sendable {
    /// The number of its type (`CredentialType.number`).
    package var type: UInt16
    /// Its serial number, as text.
    package var serial: String
    /// What has been done to it.
    package var status: CredentialStatus
    /// The key that it has as far as is known: nil for its type's factory key, else the number of a binding.
    package var binding: UInt32?
    /// The key that it is being given: the number of a binding.
    package var next: UInt32?
    /// What is known of which of the two keys opens it.
    package var trial = CardTrial()
    /// When it was registered, in seconds since 1970.
    package var registeredAt: Int64
    /// When it was changed last.
    package var changedAt: Int64
    /// Whose it is; may be empty.
    package var holder: String
    /// What people want to remember of it.
    package var note = ""
    /// The check value of the next key, once it was derived by a campaign: three bytes, else none.
    package var nextCheckValue: [UInt8] = []
    /// The algorithm of its factory key; nil for that of its type.
    package var factoryKind: CardKeyKind?
    /// Whether its firmware lacks AES, so that all its keys are triple DES keys.
    package var isTripleDESOnly = false
    /// The import that registered it; 0 if there is none, or if the record was edited since.
    package var importID: UInt64 = 0

    package init(
        type: UInt16, serial: String, status: CredentialStatus, binding: UInt32?, registeredAt: Int64,
        holder: String
    ) {
        self.type = type
        self.serial = serial
        self.status = status
        self.binding = binding
        self.registeredAt = registeredAt
        changedAt = registeredAt
        self.holder = holder
    }

    /// The longest name of a holder that versions before 8 of the commands know, in bytes.
    static let shortHolderBytes = 64
    /// The longest holder name before command version 11, in Unicode scalars.
    static let shortHolderCharacters = 64

    /// What is left of a card that was registered by mistake.
    var remains: CredentialRecord {
        CredentialRecord(
            type: type, serial: serial, status: .removed, binding: nil, registeredAt: registeredAt, holder: ""
        )
    }

    /// What records are ordered by: type, then serial number.
    package var key: [UInt8] { Self.key(type: type, serial: serial) }

    /// The key of a card.
    static func key(type: UInt16, serial: String) -> [UInt8] {
        [UInt8(type >> 8), UInt8(truncatingIfNeeded: type)] + serial.utf8
    }
}

/// Why packed credentials cannot be read.
struct PackedCredentialError: Error {
    var detail: String
}

extension CredentialRecord {
    /// Appends the packed form.
    func pack(into output: inout [UInt8]) {
        let serialBytes = serial.utf8.prefix(CredentialLimits.serialBytes)
        output.append(UInt8(2 + serialBytes.count))
        output.append(UInt8(type >> 8))
        output.append(UInt8(truncatingIfNeeded: type))
        output += serialBytes
        let lengthAt = output.count
        output.append(0)
        let numbers: [UInt64] = [
            UInt64(status.rawValue), Self.packed(binding), Self.packed(next),
            UInt64(bitPattern: registeredAt), UInt64(bitPattern: changedAt), UInt64(trial.flags.rawValue),
            UInt64(trial.currentAnswers), UInt64(trial.nextAnswers),
            UInt64(trial.triesLeft), UInt64(trial.number),
        ]
        for number in numbers { Packed.append(number, to: &output) }
        var texts = [
            Array(holder.utf8.prefix(CredentialLimits.holderBytes)), trial.challenge, nextCheckValue,
        ]
        // Only where there are any: most cards are not spoken to just now, and records of earlier versions end here.
        let isExtended = traits != 0 || importID != 0
        if !trial.question.isEmpty || !note.isEmpty || isExtended { texts.append(trial.question) }
        if !note.isEmpty || isExtended { texts.append(Array(note.utf8.prefix(CredentialLimits.noteBytes))) }
        for text in texts {
            Packed.append(UInt64(text.count), to: &output)
            output += text
        }
        if isExtended {
            Packed.append(traits, to: &output)
            Packed.append(importID, to: &output)
        }
        let length = output.count - lengthAt - 1
        if let short = UInt8(exactly: length) {
            output[lengthAt] = short
        } else {
            output.insert(
                contentsOf: [UInt8(length >> 8), UInt8(truncatingIfNeeded: length)], at: lengthAt + 1)
        }
    }

    /// Where the body stands whose length begins at `offset`. The record was read, or packed here.
    @inline(__always)
    static func body<Bytes: RandomAccessCollection>(_ bytes: Bytes, lengthAt offset: Int) -> Range<Int>
    where Bytes.Element == UInt8, Bytes.Index == Int {
        let short = Int(bytes[offset])
        guard short == 0 else { return offset + 1..<offset + 1 + short }
        let begin = offset + 3
        return begin..<begin + (Int(bytes[offset + 1]) << 8 | Int(bytes[offset + 2]))
    }

    /// The holder in the body of a valid record. It follows the ten numbers that `pack` writes.
    @inline(__always)
    static func holder(inBody body: UnsafeBufferPointer<UInt8>) -> UnsafeBufferPointer<UInt8> {
        var (offset, numbers) = (0, 0)
        while numbers < 10 {
            if body[offset] < 0x80 { numbers &+= 1 }
            offset &+= 1
        }
        var (length, shift) = (0, 0)
        repeat {
            length |= Int(body[offset] & 0x7F) &<< shift
            shift += 7
            offset += 1
        } while body[offset - 1] >= 0x80
        return UnsafeBufferPointer(rebasing: body[offset..<offset + length])
    }

    /// Bits 0 to 3: the PIV identifier of `factoryKind`. Bit 4: `isTripleDESOnly`. Bit 5: `trial.isManual`.
    private var traits: UInt64 {
        get {
            UInt64(factoryKind?.pivAlgorithm ?? 0) | (isTripleDESOnly ? 16 : 0) | (trial.isManual ? 32 : 0)
        }
        set {
            factoryKind =
                newValue & 15 == 0
                ? nil : CardKeyKind.allCases.first { UInt64($0.pivAlgorithm) == newValue & 15 }
            isTripleDESOnly = newValue & 16 != 0
            trial.isManual = newValue & 32 != 0
        }
    }

    /// Bindings are counted from 1, so that 0 is none.
    private static func packed(_ binding: UInt32?) -> UInt64 { binding.map { UInt64($0) + 1 } ?? 0 }

    /// Reads the packed form at `offset` and moves it behind.
    init(packed bytes: [UInt8], at offset: inout Int) throws(PackedCredentialError) {
        var reader = PackedReader(bytes: bytes, offset: offset, end: bytes.count)
        let keyLength = Int(try reader.byte())
        guard (3...2 + CredentialLimits.serialBytes).contains(keyLength) else {
            throw PackedCredentialError(detail: "a serial number has an invalid length")
        }
        let key = try reader.slice(keyLength)
        type = UInt16(key[key.startIndex]) << 8 | UInt16(key[key.startIndex + 1])
        guard let serial = String(validating: key.dropFirst(2), as: UTF8.self) else {
            throw PackedCredentialError(detail: "a serial number is not valid text")
        }
        self.serial = serial
        var bodyLength = Int(try reader.byte())
        if bodyLength == 0 { bodyLength = Int(try reader.byte()) << 8 | Int(try reader.byte()) }
        var body = try reader.part(bodyLength)
        guard let status = UInt8(exactly: try body.number()) else {
            throw PackedCredentialError(detail: "invalid card status")
        }
        self.status = CredentialStatus(rawValue: status)
        binding = try body.bindingNumber()
        next = try body.bindingNumber()
        registeredAt = Int64(bitPattern: try body.number())
        changedAt = Int64(bitPattern: try body.number())
        let flags = try body.number()
        let current = try body.number()
        let following = try body.number()
        let triesLeft = try body.number()
        let number = try body.number()
        guard flags <= 255, current <= 255, following <= 255, triesLeft <= 255, number <= UInt64(UInt32.max)
        else {
            throw PackedCredentialError(detail: "invalid record of authentication attempts")
        }
        let holder = try body.text(CredentialLimits.holderBytes)
        guard let holder = String(validating: holder, as: UTF8.self) else {
            throw PackedCredentialError(detail: "a holder's name is not valid text")
        }
        self.holder = holder
        trial = CardTrial(
            flags: CardTrial.Flags(rawValue: UInt8(flags)), currentAnswers: UInt8(current),
            nextAnswers: UInt8(following), triesLeft: UInt8(triesLeft), number: UInt32(number),
            challenge: Array(try body.text(CardTrial.challengeBytes)))
        nextCheckValue = Array(try body.text(3))
        if body.offset < body.end { trial.question = Array(try body.text(CardTrial.questionBytes)) }
        if body.offset < body.end {
            guard let note = String(validating: try body.text(CredentialLimits.noteBytes), as: UTF8.self)
            else {
                throw PackedCredentialError(detail: "a note is not valid text")
            }
            self.note = note
        }
        if body.offset < body.end {
            traits = try body.number()
            importID = try body.number()
        }
        offset = reader.offset
    }
}

/// Numbers in LEB128.
enum Packed {
    static func append(_ number: UInt64, to output: inout [UInt8]) {
        var rest = number
        while rest >= 0x80 {
            output.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        output.append(UInt8(rest))
    }
}

/// Reads packed values and never beyond their end.
struct PackedReader {
    let bytes: [UInt8]
    var offset: Int
    let end: Int

    mutating func byte() throws(PackedCredentialError) -> UInt8 {
        guard offset < end else { throw PackedCredentialError(detail: "the data is truncated") }
        defer { offset += 1 }
        return bytes[offset]
    }

    mutating func slice(_ count: Int) throws(PackedCredentialError) -> ArraySlice<UInt8> {
        guard end - offset >= count else { throw PackedCredentialError(detail: "the data is truncated") }
        defer { offset += count }
        return bytes[offset..<offset + count]
    }

    mutating func part(_ count: Int) throws(PackedCredentialError) -> PackedReader {
        guard end - offset >= count else { throw PackedCredentialError(detail: "the data is truncated") }
        defer { offset += count }
        return PackedReader(bytes: bytes, offset: offset, end: offset + count)
    }

    mutating func number() throws(PackedCredentialError) -> UInt64 {
        var value: UInt64 = 0
        for shift in stride(from: UInt64(0), to: 64, by: 7) {
            let byte = try byte()
            guard shift < 63 || byte <= 1 else {
                throw PackedCredentialError(detail: "a number is too large")
            }
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        throw PackedCredentialError(detail: "a number is too long")
    }

    mutating func bindingNumber() throws(PackedCredentialError) -> UInt32? {
        let number = try number()
        guard number > 0 else { return nil }
        guard number <= UInt64(CredentialLimits.bindings) else {
            throw PackedCredentialError(detail: "a binding's number is too large")
        }
        return UInt32(number - 1)
    }

    mutating func text(_ longest: Int) throws(PackedCredentialError) -> ArraySlice<UInt8> {
        let count = try number()
        guard count <= UInt64(longest) else { throw PackedCredentialError(detail: "a text is too long") }
        return try slice(Int(count))
    }
}
