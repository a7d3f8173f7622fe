// Operations with the cluster's keys. The node's own token hosts answer within the caller's time, so nothing here needs
// the guards of calls that may hang.

import Hummingbird
import ManagementModel

extension Routes {
    func sign(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await operate(request, context) { (body: SignData, time) async throws(ManagementError) in
            var body = body
            body.mayRevealDerivedKeys = mayReveal(context.caller)
            let signature = try await service.keyUse.sign(body, within: time)
            await service.access.record(context.event(.keyUse, "key.use", signature.key))
            return signature
        }
    }

    func verify(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await operate(request, context) { (body: VerifySignature, time) async throws(ManagementError) in
            let result = try await service.keyUse.verify(body, within: time)
            await service.access.record(context.event(.keyUse, "key.use", body.signed.key))
            return result
        }
    }

    func random(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await operate(request, context) { (body: RandomBytes, time) async throws(ManagementError) in
            try await service.keyUse.random(body, within: time)
        }
    }

    /// How long an endpoint's answer is waited for when the caller does not say.
    static var usual: Duration { .seconds(5) }

    /// - Parameter most: The most bytes of the body.
    func operate<Body: Decodable & Sendable>(
        _ request: Request, _ context: ManagementContext, upTo most: Int = ManagementLimits.bodyBytes,
        _ call: (Body, Duration) async throws(ManagementError) -> any Encodable
    ) async throws -> Response {
        let id = try RequestReading.requestID(of: request)
        do {
            let body = try await RequestReading.body(
                Body.self, of: request, context: context, within: longest, upTo: most)
            try keyGate.begin()
            defer { keyGate.leave() }
            let answer = try await call(body, RequestTime.limit.map { min($0, deadline) } ?? Self.usual)
            return try JSONResponse.make(answer, requestID: id)
        } catch var error as ManagementError {
            error.requestID = error.requestID ?? id
            throw error
        }
    }
}
