// Reading requests: the idempotency key (IETF draft "The Idempotency-Key HTTP Header Field": a quoted string;
// bare UUIDs are common and accepted too), and bodies that are bounded, complete, declared as JSON and
// understood to the last member.

import ClusterModel
import Foundation
import HTTPTypes
import Hummingbird
import ManagementModel
import NIOCore

extension HTTPField.Name {
    /// `Idempotency-Key`: the request id. Built from constant text that is a valid name.
    static let idempotencyKey = HTTPField.Name(parsed: "idempotency-key") ?? .date
    /// `Update-Ticket`, with which a card's user comes.
    static let updateTicket = HTTPField.Name(TicketValue.header) ?? .date
}

enum RequestReading {
    /// The request id of the header, or a new one when there is none.
    static func requestID(of request: Request) throws(ManagementError) -> ClusterModel.RequestID {
        let values = request.headers[values: .idempotencyKey]
        guard let first = values.first else {
            var generator = SystemRandomNumberGenerator()
            return .version4(using: &generator)
        }
        var text = first[...]
        if text.hasPrefix("\""), text.hasSuffix("\""), text.count >= 2 { text = text.dropFirst().dropLast() }
        guard values.count == 1, let id = ClusterModel.RequestID(String(text)) else {
            throw .invalid(
                "the Idempotency-Key header is not a single UUID",
                "Send a UUID such as 8e03978e-40d5-43e8-bc93-6894a57f9324, or omit the header.")
        }
        return id
    }

    /// Tells apart what two requests ask for, in whatever order their JSON has its members.
    static func digest(of path: String, _ body: [UInt8]) -> UInt64 {
        let value = try? JSONSerialization.jsonObject(with: Data(body), options: .fragmentsAllowed)
        let plain = value.flatMap {
            try? JSONSerialization.data(withJSONObject: $0, options: [.sortedKeys, .fragmentsAllowed])
        }
        return FNV1a.hash(Array(path.utf8) + [0] + (plain.map { Array($0) } ?? body))
    }

    /// Decodes and checks the JSON body. The connection is closed if it takes longer than `limit`, which is the
    /// node's own: the caller's time is for the answer, and even if that is short, it should be an answer.
    static func body<Body: Decodable & Sendable>(
        _ type: Body.Type, of request: Request, context: ManagementContext, within limit: Duration,
        upTo most: Int = ManagementLimits.bodyBytes
    ) async throws(ManagementError) -> Body {
        guard isJSON(request.headers[.contentType]) else {
            throw ManagementError(.unsupportedMediaType, detail: "The body is not declared as JSON.")
        }
        let bytes = try await collect(request, context, limit, most)
        CallContext.body?.bytes = type is any SecretBody.Type ? nil : bytes
        do {
            let body = try JSONDecoder().decode(Strict<Body>.self, from: Data(bytes)).body
            guard let name = DuplicateMembers.first(in: bytes) else { return body }
            throw ManagementError.invalid(
                "duplicate field '\(name.quotable)'", "Remove the duplicate.")
        } catch let error as ManagementError {
            throw error
        } catch let error as DecodingError {
            throw refusal(error)
        } catch {
            throw .invalid("the body is not JSON", "Send a JSON object.")
        }
    }

    private static func isJSON(_ type: String?) -> Bool {
        if type == "application/json" { return true }
        guard let media = type?.split(separator: ";").first else { return false }
        return media.trimmingCharacters(in: .whitespaces).lowercased() == "application/json"
    }

    /// The whole body. A connection that is still sending when the time is over is closed.
    private static func collect(
        _ request: Request, _ context: ManagementContext, _ limit: Duration, _ most: Int
    ) async throws(ManagementError) -> [UInt8] {
        func tooLarge(_ detail: String) -> ManagementError {
            ManagementError(.bodyTooLarge, detail: detail, whatToDo: "Send at most \(most) bytes.")
        }
        let channel = context.channel
        let announced = request.headers[.contentLength].flatMap { Int($0) }
        if let announced, announced > most { throw tooLarge("The request declares \(announced) bytes.") }
        let closing = channel.eventLoop.scheduleTask(in: TimeAmount(limit)) { channel.close(promise: nil) }
        defer { closing.cancel() }
        var bytes: [UInt8] = []
        do {
            for try await part in request.body {
                guard bytes.count + part.readableBytes <= most else {
                    throw tooLarge("Reading the request body timed out.")
                }
                bytes += part.readableBytesView
            }
        } catch let error as ManagementError {
            throw error
        } catch {
            throw .invalid("the body is incomplete", "Send the whole body.")
        }
        guard announced == nil || announced == bytes.count else {
            throw .invalid("the body is shorter than its Content-Length", "Send the whole body.")
        }
        return bytes
    }

    /// What is wrong with JSON that cannot be decoded.
    static func refusal(_ error: DecodingError) -> ManagementError {
        func path(_ context: DecodingError.Context) -> String {
            context.codingPath.map { $0.intValue.map { "[\($0)]" } ?? $0.stringValue.quotable }
                .joined(separator: ".")
        }
        switch error {
        case .keyNotFound(let key, _):
            return .invalid("the field '\(key.stringValue.quotable)' is missing", "Add it.")
        case .typeMismatch(let type, let context), .valueNotFound(let type, let context):
            guard !context.codingPath.isEmpty else {
                return .invalid("the body is not a JSON object", "Send a JSON object.")
            }
            return .invalid(
                "the field '\(path(context))' has the wrong type", "Send \(name(of: type)).")
        case .dataCorrupted(let context) where !context.codingPath.isEmpty:
            return .invalid("the field '\(path(context))' is out of range", "Correct its value.")
        default:
            return .invalid("the body is not JSON", "Send a JSON object.")
        }
    }

    private static func name(of type: Any.Type) -> String {
        switch type {
        case is String.Type: "a string"
        case is Int.Type: "an integer"
        case is Bool.Type: "true or false"
        default: "the documented type"
        }
    }
}
