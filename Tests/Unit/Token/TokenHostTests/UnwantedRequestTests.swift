import Foundation
import OperationWire
import RingLink
import Testing

// A cancellation or the end of a session can reach a token host before, during or after the request that it concerns.

@Suite struct UnwantedRequestTests {
    private static let generation = OperationWire.Operation.generateKey(
        WireMechanism(Number.aesKeyGeneration), template: secretKeyTemplate)
    private static let digest = OperationWire.Operation.streamBegin(
        1, .digest, key: nil, WireMechanism(Number.sha256))

    /// The client's HSM sessions, objects and streams.
    private func held(by application: Application) throws -> [UInt32] {
        let report = try #require(try ClientReport.decode(try application.bytes(.clients)).first)
        return [report.sessions, report.objects, report.streams]
    }

    @Test func cancellationReleasesOnlyWhatItsRequestCreated() async throws {
        try await serve { _, path in
            let application = try Application(path)
            let kept = try application.makeKey()
            _ = try application.call(Self.generation, number: 10)
            _ = try application.call(Self.digest, number: 11)
            #expect(try held(by: application) == [1, 2, 1])
            for request: UInt64 in [10, 11] {
                _ = try application.call(.cancel(request: request), number: 12)
            }
            #expect(try held(by: application) == [1, 1, 0])
            #expect(try application.mac(kept).returnValue == Number.ok)
        }
    }

    @Test(arguments: [OperationWire.Operation.closeSession, .cancel(request: 10)])
    func overtakenRequestCreatesNothing(overtaking: OperationWire.Operation) async throws {
        try await serve { _, path in
            let application = try Application(path)
            _ = try application.call(overtaking, number: 11)
            for late in [Self.generation, Self.digest] {
                #expect(try application.call(late, number: 10).returnValue != Number.ok)
            }
            #expect(try held(by: application) == [0, 0, 0])
            #expect(try application.call(Self.generation, number: 12).returnValue == Number.ok)
        }
    }
}
