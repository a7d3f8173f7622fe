// Writes the most frequent responses without `JSONEncoder`, to the same bytes. In an optimized build, a derived key
// in a batch takes 0.5 µs of CPU time instead of 5.6 µs.

import ManagementModel

/// An answer that is written by hand.
protocol PlainJSONWritable: Encodable {
    func write(to json: inout PlainJSON)
}

/// An object of JSON that is written member after member.
struct PlainJSON {
    private(set) var bytes: [UInt8] = []
    /// A text needs escapes: then all of it is left to `JSONEncoder`.
    private(set) var isOdd = false

    private static let usualBytes = 512

    init() { bytes.reserveCapacity(Self.usualBytes) }

    mutating func object(_ members: (inout PlainJSON) -> Void) {
        bytes.append(UInt8(ascii: "{"))
        members(&self)
        bytes.append(UInt8(ascii: "}"))
    }

    mutating func array<Value>(_ values: [Value], _ write: (inout PlainJSON, Value) -> Void) {
        bytes.append(UInt8(ascii: "["))
        for (place, value) in values.enumerated() {
            if place > 0 { bytes.append(UInt8(ascii: ",")) }
            write(&self, value)
        }
        bytes.append(UInt8(ascii: "]"))
    }

    /// Leaves all of it to `JSONEncoder`.
    mutating func giveUp() { isOdd = true }

    private mutating func name(_ name: StaticString) {
        if bytes.last != UInt8(ascii: "{") { bytes.append(UInt8(ascii: ",")) }
        bytes.append(UInt8(ascii: "\""))
        name.withUTF8Buffer { bytes += $0 }
        bytes.append(UInt8(ascii: "\""))
        bytes.append(UInt8(ascii: ":"))
    }

    private mutating func text(_ value: String) {
        bytes.append(UInt8(ascii: "\""))
        for byte in value.utf8 {
            if !(0x20..<0x7F).contains(byte) || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") {
                isOdd = true
            }
            bytes.append(byte)
        }
        bytes.append(UInt8(ascii: "\""))
    }

    mutating func member(_ name: StaticString, _ value: String?) {
        guard let value else { return }
        self.name(name)
        text(value)
    }

    mutating func member(_ name: StaticString, _ value: Int) {
        self.name(name)
        bytes += String(value).utf8
    }

    mutating func member(_ name: StaticString, _ value: Int?) {
        if let value { member(name, value) }
    }

    mutating func member(_ name: StaticString, _ value: Bool) {
        self.name(name)
        bytes += (value ? "true" : "false").utf8
    }

    mutating func member(_ name: StaticString, _ values: [String]) {
        self.name(name)
        array(values) { $0.text($1) }
    }

    mutating func member(_ name: StaticString, _ value: some PlainJSONWritable) {
        self.name(name)
        value.write(to: &self)
    }
}

extension DiversifiedKey: PlainJSONWritable {
    func write(to json: inout PlainJSON) {
        json.object { json in
            json.member("bits", bits)
            json.member("kcv", kcv)
            json.member("kcvGlobalPlatform", kcvGlobalPlatform)
            json.member("key", key)
            json.member("master", master)
            json.member("method", method)
        }
    }
}

extension DiversifiedItem: PlainJSONWritable {
    func write(to json: inout PlainJSON) {
        json.object { json in
            switch self {
            case .result(let key): json.member("result", key)
            case .problem: json.giveUp()
            }
        }
    }
}

extension Array: PlainJSONWritable where Element: PlainJSONWritable {
    func write(to json: inout PlainJSON) { json.array(self) { $1.write(to: &$0) } }
}

extension RegistrationResult: PlainJSONWritable {
    func write(to json: inout PlainJSON) {
        json.object { json in
            json.member("added", added)
            json.member("differing", differing)
            json.member("differingSerials", differingSerials)
            json.member("otherKeys", otherKeys)
            json.member("present", present)
            json.member("proven", proven)
            json.member("revised", revised)
        }
    }
}

extension CredentialInfo: PlainJSONWritable {
    func write(to json: inout PlainJSON) {
        json.object { json in
            json.member("changedAt", changedAt)
            json.member("holder", holder)
            json.member("importID", importID)
            json.member("key", key)
            if let keyConfirmed { json.member("keyConfirmed", keyConfirmed) }
            json.member("masterKey", masterKey)
            json.member("method", method)
            json.member("note", note)
            json.member("openAnswers", openAnswers)
            json.member("registeredAt", registeredAt)
            json.member("serial", serial)
            json.member("status", status)
            json.member("stuck", stuck)
            json.member("type", type)
            if let update { json.member("update", update) }
            json.member("updateNeeded", updateNeeded)
        }
    }
}

extension CredentialInfo.Update: PlainJSONWritable {
    func write(to json: inout PlainJSON) {
        json.object { json in
            json.member("keyHandedOut", keyHandedOut)
            json.member("masterKey", masterKey)
        }
    }
}
