// Keys that are derived, read and destroyed, as whoever issues cards does.

import CCryptoki
import OperationWire
import Synchronization
import Testing

@testable import PKCS11Provider

extension ProviderTests {
    @Suite(.serialized) struct ReadKeyTests {
        private func requests(_ application: Application) -> Int {
            application.network.hosts.reduce(0) { $0 + $1.state.withLock { $0.requests } }
        }

        private func read(_ application: Application, _ number: UInt8) throws -> [UInt8] {
            let derived = try application.derive([UInt8](repeating: number, count: 16))
            let value = try application.value(derived)
            try application.check(cDestroyObject(application.session, derived))
            return value
        }

        @Test func whoReadsKeysIsGivenTheNextOneInOneRequest() throws {
            let application = try Application()
            let first = try read(application, 5)
            let before = requests(application)
            #expect(try read(application, 5) == first)
            #expect(requests(application) == before + 1)
            #expect(try read(application, 6) != first)
            #expect(requests(application) == before + 2)
        }

        @Test func aKeyThatIsUsedAfterAllIsMadeThen() throws {
            let application = try Application()
            let plain = try application.derive([UInt8](repeating: 5, count: 16))
            let wanted = try application.mac([1, 2], key: plain)
            _ = try read(application, 5)
            let derived = try application.derive([UInt8](repeating: 5, count: 16))
            #expect(derived != plain)
            #expect(try application.mac([1, 2], key: derived) == wanted)
            #expect(try application.value(derived) == application.value(plain))
            let twice = try application.derive([UInt8](repeating: 6, count: 16), base: derived)
            #expect(try application.value(twice) != application.value(derived))
            for host in application.network.hosts { host.restart() }
            #expect(try application.mac([1, 2], key: derived) == wanted)
        }

        /// Each wrong guess costs a derivation.
        @Test func whoUsesEverySecondKeyIsSeldomGuessedWrongly() throws {
            let application = try Application()
            _ = try read(application, 1)
            var more = 0
            for _ in 0..<32 {
                _ = try read(application, 1)
                let before = requests(application)
                let used = try application.derive([UInt8](repeating: 2, count: 16))
                _ = try application.mac([1], key: used)
                if requests(application) > before + 2 { more += 1 }
                try application.check(cDestroyObject(application.session, used))
            }
            #expect(more <= 4)
        }

        @Test func aKeyThatBecomesSensitiveIsReadNoMore() throws {
            let application = try Application()
            _ = try read(application, 5)
            let derived = try application.derive([UInt8](repeating: 5, count: 16))
            try application.check(
                withTemplate([WireAttribute(0x103, bytes: [1])]) {
                    cSetAttributeValue(application.session, derived, $0, $1)
                })
            #expect(throws: Application.Failed.self) { try application.value(derived) }
        }

        @Test func tokenHostsOfAnEarlierVersionDeriveInTheOrdinaryWay() throws {
            let application = try Application()
            let first = try read(application, 5)
            application.network.isOld.store(true, ordering: .relaxed)
            for _ in 0..<3 { #expect(try read(application, 5) == first) }
        }
    }
}
