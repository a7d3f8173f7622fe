// Several threads on one SoftHSM token, whose lists of objects do not bear that by themselves.

import Dispatch
import PKCS11
import SoftHSMFixture
import Synchronization
import Testing

@Suite struct ObjectStoreTurnTests {
    private static let makers = 2
    private static let searchers = 3
    private static let rounds = 60

    @Test func newObjectsAreWholeThoughOtherThreadsSearchMeanwhile() throws {
        let token = try SoftHSMFixture.shared().takeToken()
        var session = try token.openSession(readWrite: true)
        try token.logIn(as: .user, pin: SoftHSMFixture.secret(SoftHSMFixture.userPIN), through: &session)
        let problems = Mutex<[String]>([])
        let runs = DispatchGroup()
        for number in 0..<Self.makers + Self.searchers {
            let thread = DispatchQueue(label: "object store \(number)")
            thread.async(group: runs) {
                do {
                    if number < Self.makers {
                        try make(on: token, number: number)
                    } else {
                        try search(on: token)
                    }
                } catch {
                    problems.withLock { $0.append("\(error)") }
                }
            }
        }
        runs.wait()
        #expect(problems.withLock { $0 } == [])
        let nameless = try session.findObjects(matching: Template { $0[.label] = "" })
        #expect(nameless.isEmpty)
    }

    private func make(on token: Token, number: Int) throws {
        var session = try token.openSession(readWrite: true)
        for round in 0..<Self.rounds {
            let template = Template {
                $0[.id] = [UInt8(number), UInt8(round)]
                $0[.label] = "CMS MK \(round)"
                $0[.token] = true
                $0[.valueLength] = 32
            }
            let key = try session.generateKey(.aesKeyGeneration, template: template)
            if round.isMultiple(of: 2) { try session.destroyObject(key) }
        }
    }

    private func search(on token: Token) throws {
        var session = try token.openSession(readWrite: true)
        for _ in 0..<Self.rounds * 4 { _ = try session.findObjects(matching: Template()) }
    }
}
