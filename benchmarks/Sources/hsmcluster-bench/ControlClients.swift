// The clients under whose load the control planes are compared: each has one thread and one connection, and both kinds
// do the same work for a question. Every answer is checked.

import ClusterModel
import Foundation
import ManagementModel

/// A client that waits for each answer. Used by one thread.
protocol ControlClient {
    /// Stores a new fact and waits until a majority has it.
    func write(_ number: Int) throws
    /// Reads a fact that was written, as it is now (linearizable).
    func read(_ number: Int) throws
}

extension ControlAccess {
    /// A number as twelve hexadecimal digits, without Foundation's price for it.
    static func digits(_ number: Int, count: Int = 12) -> [UInt8] {
        (0..<count).reversed().map { place in
            let digit = UInt8(truncatingIfNeeded: number >> (4 * place) & 15)
            return digit < 10 ? 0x30 + digit : 0x37 + digit
        }
    }
}

/// Registers cards and reads them.
struct CatalogClient: ControlClient {
    private let writes: PlainExchange
    private let connection: ControlConnection

    init(_ access: ControlAccess) throws {
        connection = try ControlConnection(to: access.nodes[0], access)
        writes = PlainExchange(connection, "POST /v1/credentials")
    }

    func write(_ number: Int) throws {
        let serial = String(decoding: ControlAccess.digits(number), as: UTF8.self)
        let answer = try writes.post(
            Array(
                """
                {"type":"\(CatalogTarget.type)","status":["Assigned"],"key":"factory",\
                "credentials":[{"serial":"\(serial)","holder":"Holder \(number)"}]}
                """.utf8))
        guard answer.starts(with: #"{"added":1,"#.utf8) else {
            throw BenchError(description: "incorrect response: \(String(decoding: answer, as: UTF8.self))")
        }
    }

    func read(_ number: Int) throws {
        let serial = String(decoding: ControlAccess.digits(number), as: UTF8.self)
        let answer = try writes.answer(
            to: Array(
                "GET /v1/credentials/\(CatalogTarget.type)/\(serial) HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".utf8
            ))
        guard answer.firstRange(of: Array("\"Holder \(number)\"".utf8)) != nil else {
            throw BenchError(description: "incorrect response")
        }
    }
}

/// Writes keys of the same size to etcd and reads them; a client only does one of these.
final class EtcdClient: ControlClient {
    private let calls: RemoteCalls

    init(_ access: ControlAccess, _ work: ControlLoad.Work) throws {
        calls = try RemoteCalls(
            ControlConnection(to: access.nodes[0], access, speaking: "h2"),
            path: "/etcdserverpb.KV/" + (work == .write ? "Put" : "Range"))
    }

    private func key(_ number: Int) -> [UInt8] { Array("bench/".utf8) + ControlAccess.digits(number) }
    private func value(_ number: Int) -> [UInt8] { Array("Holder \(number)".utf8) }

    func write(_ number: Int) throws {
        _ = try calls.call(ProtobufField.bytes(1, key(number)) + ProtobufField.bytes(2, value(number)))
    }

    func read(_ number: Int) throws {
        let answer = try calls.call(ProtobufField.bytes(1, key(number)))
        guard answer.suffix(64).firstRange(of: value(number)) != nil else {
            throw BenchError(description: "incorrect response")
        }
    }
}

/// Derives keys of cards.
struct DerivationClient: ControlClient {
    private let calls: PlainExchange
    private let start: [UInt8]
    private let end: [UInt8]
    /// How many a request asks for; nil for one that is no list.
    private let items: Int?

    init(
        _ access: ControlAccess, master: String, _ method: DiversificationMethod, items: Int? = nil,
        reveals: Bool = false
    ) throws {
        calls = PlainExchange(
            try ControlConnection(to: access.nodes[0], access), "POST /v1/diversifications")
        start = Array(#"{"master":"\#(master)","method":"\#(method.rawValue)","input":""#.utf8)
        end = Array((reveals ? #"","reveal":true}"# : "\"}").utf8)
        self.items = items
    }

    func write(_ number: Int) throws {
        guard let items else { return try ask(question(number), answers: 1) }
        var list = [UInt8(ascii: "[")]
        for place in 0..<items {
            if place > 0 { list.append(UInt8(ascii: ",")) }
            list += question(number * items + place)
        }
        try ask(list + [UInt8(ascii: "]")], answers: items)
    }

    private func question(_ number: Int) -> [UInt8] {
        // Sixteen digits as text, in hexadecimal.
        let input = ControlAccess.digits(number, count: 16).flatMap {
            ControlAccess.digits(Int($0), count: 2)
        }
        return start + input + end
    }

    private func ask(_ question: [UInt8], answers: Int) throws {
        var rest = try calls.post(question)[...]
        let sign = Array(#""kcv":""#.utf8)
        for _ in 0..<answers {
            guard let place = rest.firstRange(of: sign) else {
                throw BenchError(description: "incorrect response")
            }
            rest = rest[place.upperBound...]
        }
    }

    func read(_ number: Int) throws { try write(number) }
}
