import ClusterModel
import Testing

@testable import WireFormat

@Suite struct CBORTests {
    struct Inner: Codable, Hashable {
        var name: String
        var raw: [UInt8]
        var maybe: Int?
        var list: [Int64]
    }

    enum Shape: Codable, Hashable {
        case none
        case one(UInt64)
        case many(inner: [Inner], flag: Bool)
    }

    @Test func everyShapeComesBackAsItWent() throws {
        let shapes: [Shape] = [
            .none, .one(.max), .one(0),
            .many(
                inner: [
                    Inner(
                        name: "é", raw: [0, 255], maybe: nil, list: [.min, -1, 0, 23, 24, 255, 65_536, .max]),
                    Inner(name: "", raw: [], maybe: -5, list: []),
                ], flag: true),
        ]
        for shape in shapes {
            let bytes = try CBOREncoder.encode(shape)
            #expect(try CBORDecoder.decode(Shape.self, from: bytes) == shape)
        }
    }

    private func check<Value: Codable & Equatable>(_ value: Value, _ hex: String) throws {
        #expect(Hex.encode(try CBOREncoder.encode(value)) == hex)
        #expect(try CBORDecoder.decode(Value.self, from: try #require(Hex.decode(hex))) == value)
    }

    @Test func theExamplesOfRFC8949AppendixAEncodeAsPrinted() throws {
        for (value, hex) in [
            (0, "00"), (23, "17"), (24, "1818"), (100, "1864"), (1000, "1903e8"), (1_000_000, "1a000f4240"),
            (.max, "1bffffffffffffffff"),
        ] as [(UInt64, String)] { try check(value, hex) }
        try check(-1, "20")
        try check(-1000, "3903e7")
        try check(false, "f4")
        try check(Int?.none, "f6")
        try check([1, 2, 3, 4] as [UInt8], "4401020304")
        try check("IETF", "6449455446")
        try check(1.1, "fb3ff199999999999a")
        try check([[1], [2, 3]], "828101820203")
        try check(["a": 1], "a1616101")
    }

    @Test func fieldsStandInTheOrderOfRFC8949WhateverOrderTheyWereGivenIn() throws {
        struct Fields: Codable {
            var zz = 1, b = "x", a = [UInt8](), longerName = true, c = [[1], [], [2, 3]]
        }
        let expected =
            "a5" + "6161" + "40" + "6162" + "6178" + "6163" + "83" + "8101" + "80" + "820203"
            + "627a7a" + "01" + "6a6c6f6e6765724e616d65" + "f5"
        #expect(Hex.encode(try CBOREncoder.encode(Fields())) == expected)
        let names = (0..<100).map { "key \($0)" }
        let dictionary = Dictionary(uniqueKeysWithValues: names.map { ($0, ["n": $0]) })
        let encoded = try CBOREncoder.encode(dictionary)
        let texts = try CBORParts(encoded).list.filter { $0.majorType == 3 }.map { encoded[$0.content] }
        let keys = texts.map { String(decoding: $0, as: UTF8.self) }.filter { $0.hasPrefix("key") }
        let inOrder = names.sorted { ($0.utf8.count, $0) < ($1.utf8.count, $1) }
        #expect(keys == inOrder.flatMap { [$0, $0] })
        #expect(try CBORDecoder.decode([String: [String: String]].self, from: encoded) == dictionary)
    }

    /// One that grows after its parent has gone on would land in the wrong place.
    @Test func aContainerIsCompleteWhenItsParentGoesOn() throws {
        struct Crossed: Encodable {
            enum CodingKeys: CodingKey { case last, list, map }
            var isCrossed: Bool
            func encode(to encoder: any Encoder) throws {
                var fields = encoder.container(keyedBy: CodingKeys.self)
                var map = fields.nestedContainer(keyedBy: CodingKeys.self, forKey: .map)
                try map.encode("m", forKey: .map)
                var list = fields.nestedUnkeyedContainer(forKey: .list)
                try list.encode(1)
                var inner = list.nestedUnkeyedContainer()
                try inner.encode(2)
                try inner.encodeNil()
                try list.encode(3)
                if isCrossed { try map.encodeNil(forKey: .last) }
                try fields.encode("end", forKey: .last)
            }
        }
        let expected =
            "a3" + "636d6170" + "a1" + "636d6170" + "616d" + "646c617374" + "63656e64" + "646c697374" + "83"
            + "01"
            + "8202f6" + "03"
        #expect(Hex.encode(try CBOREncoder.encode(Crossed(isCrossed: false))) == expected)
        #expect(throws: EncodingError.self) { try CBOREncoder.encode(Crossed(isCrossed: true)) }
    }

    /// Consensus messages are written by hand. What `Codable` reads in any order and with unknown fields, they do, too.
    @Test func aTypeWithItsOwnCodecFindsItsFieldsByName() throws {
        struct Pair: CBORCoded, Equatable {
            var a: UInt64, b: [UInt8]
            init(a: UInt64, b: [UInt8]) { (self.a, self.b) = (a, b) }
            init(_ item: CBORItem) throws(CBORError) {
                self.init(a: try item.field("a").unsigned(), b: try item["b"]?.byteString() ?? [])
            }
            func write(to output: inout CBORWriter) {
                output.map(2)
                output.key("a")
                output.unsigned(a)
                output.key("b")
                output.bytes(b)
            }
        }
        let pair = Pair(a: 7, b: [1])
        #expect(try CBORDecoder.decode(Pair.self, from: try CBOREncoder.encode(pair)) == pair)
        struct Newer: Codable { var a = 7, b: [UInt8] = [1], between = [0.5], c = "later" }
        #expect(try CBORDecoder.decode(Pair.self, from: try CBOREncoder.encode(Newer())) == pair)
        #expect(
            try CBORDecoder.decode(Pair.self, from: try CBOREncoder.encode(["a": 7])) == Pair(a: 7, b: []))
        #expect(throws: CBORError.otherShape) {
            try CBORDecoder.decode(Pair.self, from: try CBOREncoder.encode(["b": 7]))
        }
    }

    @Test func errorsSayWhereTheyAre() throws {
        let bytes = try CBOREncoder.encode(["one": [["name": "x", "raw": "y"]]])
        do {
            _ = try CBORDecoder.decode([String: [Inner]].self, from: bytes)
            Issue.record("it was taken")
        } catch DecodingError.typeMismatch(_, let context) {
            #expect(context.codingPath.map(\.stringValue) == ["one", "0", "raw"])
        }
    }

    @Test func theSameKeyTwiceIsRefusedInSmallAndLargeMaps() throws {
        for count in [2, 24, 25, 200] {
            var output = CBORWriter()
            output.map(count)
            for key in (1..<count).map({ "\($0)" }) + ["1"] {
                output.text(key)
                output.null()
            }
            #expect(throws: CBORError.duplicateKey) { try CBORParts(output.encoded) }
        }
    }

    @Test func unknownFieldsAreSkippedAndAbsentOptionalsAreNil() throws {
        struct Newer: Codable { var name = "x", raw: [UInt8] = [], list: [Int64] = [1], added = "later" }
        let inner = try CBORDecoder.decode(Inner.self, from: CBOREncoder.encode(Newer()))
        #expect(inner == Inner(name: "x", raw: [], maybe: nil, list: [1]))
    }

    @Test func integersOutOfRangeAreRefused() throws {
        let bytes = try CBOREncoder.encode(UInt64(300))
        #expect(throws: DecodingError.self) { try CBORDecoder.decode(UInt8.self, from: bytes) }
        #expect(throws: DecodingError.self) { try CBORDecoder.decode(Bool.self, from: bytes) }
    }

    @Test(arguments: [
        ("", CBORError.truncated), ("1b00", .truncated), ("5affffffff00", .truncated),
        ("9affffffff00", .truncated), ("bbffffffffffffffff", .truncated), ("0000", .trailingBytes),
        ("c000", .unsupported(initialByte: 0xC0)), ("9fff", .unsupported(initialByte: 0x9F)),
        ("61ff", .invalidText), ("a2616101616102", .duplicateKey), ("a10001", .unsupported(initialByte: 0)),
    ])
    func hostileBytesGiveANamedError(hex: String, error: CBORError) throws {
        let bytes = try #require(Hex.decode(hex))
        #expect(throws: error) { try CBORParts(bytes) }
    }

    @Test func nestingIsBounded() {
        let bytes = [UInt8](repeating: 0x81, count: 100_000)
        #expect(throws: CBORError.tooDeep) { try CBORParts(bytes) }
    }

    @Test func randomBytesNeverCrashTheDecoder() throws {
        var generator = SeededGenerator(seed: 1)
        let valid = try CBOREncoder.encode(
            Shape.many(inner: [Inner(name: "a", raw: [1], maybe: 2, list: [3])], flag: false))
        for _ in 0..<20_000 {
            var bytes = valid
            for _ in 0..<Int.random(in: 1...4, using: &generator) {
                bytes[Int.random(in: 0..<bytes.count, using: &generator)] = UInt8.random(
                    in: 0...255, using: &generator)
            }
            bytes.removeLast(Int.random(in: 0..<bytes.count, using: &generator))
            _ = try? CBORDecoder.decode(Shape.self, from: bytes)
        }
    }
}
