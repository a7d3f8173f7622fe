// Deriving JSON schemas from types and their notes.

import Foundation
import ManagementModel
import Testing

@testable import ManagementAPI

struct SampleLock: Decodable, DocumentedType {
    enum Kind: String, Codable, CaseIterable { case pin, key }
    struct Maker: Decodable { var name: String }

    var kind: Kind
    var pins: UInt8?
    var makers: [String: Maker]

    static let schema: [SchemaNote] = [
        "A lock.", .member("pins", .minimum(3)), .member("makers", .items(.member("name", .count(1, 8)))),
    ]
}

struct SampleDoor: Decodable {
    var locks: [SampleLock]
}

@Suite struct SchemaTests {
    private struct Picky: Decodable {
        private enum Keys: CodingKey { case first, second }

        init(from decoder: any Decoder) throws {
            let members = try decoder.container(keyedBy: Keys.self)
            guard try members.decode(String.self, forKey: .first) == "open" else { throw CancellationError() }
            _ = try members.decode(Bool.self, forKey: .second)
        }
    }

    private struct Tree: Decodable {
        var children: [Tree]?
    }

    private struct Impostor: Decodable, DocumentedType {
        var name: String
        static let schema: [SchemaNote] = [.name("SampleLock")]
    }

    private struct Copy: Decodable, DocumentedType {
        var kind: String
        static let schema: [SchemaNote] = [.sameAs(SampleLock.self)]
    }

    /// Fails if a type of the API cannot be derived, or if one of its notes does not fit.
    @Test func theDocumentCanBeGenerated() throws {
        let text = try OpenAPIDocument.current.get().text
        let document = try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? JSONObject)
        let components = try #require(document["components"] as? [String: JSONObject])
        let references = text.matches(of: ##/"#/components/(\w+)/(\w+)"/##)
        #expect(references.count > 500)
        #expect(references.filter { components[String($0.1)]?[String($0.2)] == nil }.map(\.0) == [])
    }

    @Test func aTypeNeedsNoRegistration() throws {
        var catalog = SchemaCatalog()
        #expect(
            try json(catalog.schema(of: SampleDoor.self)) == ##"{"$ref":"#/components/schemas/SampleDoor"}"##)
        #expect(catalog.problems == [])
        let expected = """
            {"SampleDoor":{"properties":{"locks":{"items":{"$ref":"#/components/schemas/SampleLock"},\
            "type":"array"}},"required":["locks"],"type":"object"},\
            "SampleLock":{"description":"A lock.","properties":{"kind":{"enum":["pin","key"],"type":"string"},\
            "makers":{"additionalProperties":{"properties":{"name":{"maxLength":8,"minLength":1,\
            "type":"string"}},"required":["name"],"type":"object"},"type":"object"},\
            "pins":{"maximum":255,"minimum":3,"type":"integer"}},"required":["kind","makers"],"type":"object"}}
            """
        #expect(try json(catalog.components) == expected)
    }

    @Test func aNoteForAnUnknownMemberIsAProblem() {
        #expect(problems(SampleLock.Maker.self, .member("name", "Its name.")) == [])
        #expect(
            problems(SampleLock.Maker.self, .member("title", "Its name.")) == ["Maker has no member title"])
    }

    @Test(arguments: [
        SchemaNote.minimum(1), .uniqueItems, .items("An item."), .extensible, .member("x", "X."),
    ])
    func aNoteForAnotherKindOfValueIsAProblem(note: SchemaNote) {
        #expect(problems(String.self, note).count == 1)
    }

    @Test func aDecoderThatEndsEarlyIsAProblemUntilItHasAnExample() {
        #expect(problems(Picky.self).first?.hasPrefix("Picky cannot be derived") == true)
        #expect(problems(Picky.self, .member("first", .examples(["open"])), .member("second", "Read.")) == [])
    }

    @Test func aRecursiveTypeIsAProblem() {
        #expect(problems(Tree.self).contains { $0.contains("RecursiveType") })
    }

    @Test func twoTypesCannotShareASchemaName() {
        var catalog = SchemaCatalog()
        _ = catalog.schema(of: SampleLock.self)
        _ = catalog.schema(of: Impostor.self)
        #expect(catalog.problems == ["Impostor: another type has the schema name SampleLock"])
    }

    @Test func aSharedSchemaNeedsTheSameMembers() {
        #expect(problems(Copy.self) == ["Copy does not have the members of SampleLock"])
    }

    private func problems(_ type: any Decodable.Type, _ notes: SchemaNote...) -> [String] {
        var catalog = SchemaCatalog()
        _ = catalog.schema(of: type, notes: notes)
        return catalog.problems
    }

    private func json(_ object: JSONObject) throws -> String {
        let data = try JSONSerialization.data(
            withJSONObject: object, options: [.sortedKeys, .withoutEscapingSlashes])
        return String(decoding: data, as: UTF8.self)
    }
}
