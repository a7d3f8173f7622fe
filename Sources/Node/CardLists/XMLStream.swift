import CSpreadsheet
import Foundation

// Streams one XML part of a workbook through Expat. Document type declarations are rejected, so entities cannot
// expand or refer to other files. Nesting, names and the size of a tag are limited, which bounds Expat's memory.

final class XMLStream {
    /// Names have no namespace prefix.
    enum Event {
        case start(String, [String: String])
        case text([UInt8])
        case end(String)
    }

    private static let deepest = 64
    private static let tagBytes = 1 << 20
    private static let nameBytes = 64 << 10

    private let part: ZipArchive.Part
    private let parser: XML_Parser
    private var events: ArraySlice<Event> = []
    private var depth = 0
    private var names: [String: String] = [:]
    private var nameBytes = 0
    private var problem: String?
    private var isFinished = false

    init(_ part: ZipArchive.Part) throws(ListError) {
        guard let parser = XML_ParserCreate(nil) else { throw ListError("Out of memory.") }
        (self.part, self.parser) = (part, parser)
        XML_SetUserData(parser, Unmanaged.passUnretained(self).toOpaque())
        XML_SetStartElementHandler(parser) { context, name, attributes in
            XMLStream.from(context)?.start(name, attributes)
        }
        XML_SetEndElementHandler(parser) { context, name in
            guard let stream = XMLStream.from(context) else { return }
            stream.depth -= 1
            stream.events.append(.end(stream.localName(name)))
        }
        XML_SetCharacterDataHandler(parser) { context, text, count in
            XMLStream.from(context)?.events.append(
                .text(Array(UnsafeRawBufferPointer(start: text, count: Int(count)))))
        }
        XML_SetStartDoctypeDeclHandler(parser) { context, _, _, _, _ in
            XMLStream.from(context)?.stop("it contains a document type declaration")
        }
    }

    deinit { XML_ParserFree(parser) }

    func next() throws(ListError) -> Event? {
        var consumed = 0
        while events.isEmpty, !isFinished {
            let chunk = try part.read()
            consumed += chunk.count
            guard consumed <= Self.tagBytes else { throw part.archive.damaged("an XML tag is too long") }
            (events, isFinished) = ([], chunk.isEmpty)
            guard XML_Parse(parser, chunk, Int32(chunk.count), isFinished ? 1 : 0) == XML_STATUS_OK else {
                throw part.archive.damaged(problem ?? "its XML is malformed")
            }
        }
        return events.popFirst()
    }

    /// The children of a cell or a shared string.
    struct Content {
        /// One entry for each `v` element.
        var values: [[UInt8]] = []
        /// The joined `t` elements, without phonetic guides; nil if they contain no text.
        var text: [UInt8]?
        var hasFormula = false
    }

    /// Reads to the end of the element that has just started.
    func content() throws(ListError) -> Content {
        var content = Content()
        var (path, bytes) = ([String](), 0)
        while let event = try next() {
            switch event {
            case .start(let name, _):
                path.append(name)
                if path.count == 1, name == "v" { content.values.append([]) }
                if name == "f" { content.hasFormula = true }
                if name == "t" || name == "v" { bytes += 1 }
            case .text(let text):
                if path.count == 1, path[0] == "v" {
                    content.values[content.values.count - 1] += text
                } else if path.last == "t", path.dropLast().allSatisfy({ $0 == "is" || $0 == "r" }) {
                    if content.text == nil { content.text = [] }
                    content.text? += text
                } else {
                    continue
                }
                bytes += text.count
            case .end:
                if path.popLast() == nil { return content }
            }
            guard bytes <= ListLimits.rowBytes else {
                throw ListError(
                    "\(part.archive.name) has a cell longer than \(ListLimits.rowBytes >> 10) KiB.")
            }
        }
        return content
    }

    private static func from(_ context: UnsafeMutableRawPointer?) -> XMLStream? {
        context.map { Unmanaged<XMLStream>.fromOpaque($0).takeUnretainedValue() }
    }

    private func start(_ name: UnsafePointer<CChar>?, _ list: UnsafeMutablePointer<UnsafePointer<CChar>?>?) {
        depth += 1
        if depth > Self.deepest { stop("its XML is nested too deeply") }
        var attributes: [String: String] = [:]
        var index = 0
        while let key = list?[index], let value = list?[index + 1] {
            attributes[localName(key)] = String(cString: value)
            index += 2
        }
        events.append(.start(localName(name), attributes))
    }

    private func localName(_ pointer: UnsafePointer<CChar>?) -> String {
        let name = pointer.map { String(cString: $0) } ?? ""
        if let local = names[name] { return local }
        nameBytes += name.utf8.count
        if nameBytes > Self.nameBytes { stop("its XML has too many different names") }
        let local = String(name.split(separator: ":").last ?? "")
        names[name] = local
        return local
    }

    private func stop(_ reason: String) {
        problem = reason
        XML_StopParser(parser, 0)
    }
}
