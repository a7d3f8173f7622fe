// Direct channels between real links, a gateway and ring servers.

import CertificateFixture
import ClusterModel
import Foundation
import OperationWire
import Synchronization
import Testing
import TransportSecurity

@testable import ApplicationGateway
@testable import ApplicationLink
@testable import RingLink

@Suite(.serialized) struct ChannelTests {
    @Test func aBusyRouteGetsAChannelForTheSameClient() throws {
        var limits = GatewayLimits()
        limits.connections = 1
        let stage = try GatewayStage(limits: limits)
        let links = try stage.links()
        defer { links.close() }
        let client = try links.persist("hsm-0", [Order.whoAmI])
        #expect(links.openChannels.isEmpty)
        try links.openChannel(to: "hsm-0")
        #expect(try links.directCall([Order.whoAmI]) == client)
        #expect(links.openChannels.map(\.endpoint) == ["hsm-0"])
        #expect(stage.gateways[0].connectionCount == 1)
    }

    @Test func messagesOfEverySizeArriveWhole() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        try links.openChannel(to: "hsm-0")
        for size in [1, 16_366, 16_367, 16_368, 40_000, OperationLimits.messageBytes] {
            let request = (0..<size).map { $0 < 32 ? Order.echo : UInt8($0 % 251) }
            #expect(try links.directCall(request) == .reply(request), "\(size)")
        }
    }

    @Test func threadsGetTheirOwnRepliesFromSeveralChannels() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        for endpoint in ["hsm-0", "hsm-1"] { try links.openChannel(to: endpoint) }
        let (finished, right) = (DispatchGroup(), Tally())
        for thread in 0..<UInt8(16) {
            finished.enter()
            Thread.detachNewThread {
                for call in 0..<UInt8(200) {
                    let request = [Order.echo, thread, call]
                    if (try? links.persist("hsm-\(call % 2)", request)) == .reply(request) {
                        right.count.add(1, ordering: .relaxed)
                    }
                }
                finished.leave()
            }
        }
        finished.wait()
        #expect(right.count.load(ordering: .relaxed) == 3_200)
    }

    @Test func aSlowCallKeepsItsChannelAndDoesNotDelayOthers() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        try links.openChannel(to: "hsm-0")
        let slow = try links.begin(
            RouteName(parsing: "hsm-0"), [Order.sleep, 250], replyBytes: 2, deadline: soon())
        #expect(try links.directCall([Order.echo, 1]) == .reply([Order.echo, 1]))
        #expect(!links.poll(slow))
        #expect(links.wait(for: [slow], until: soon()) == 0)
        #expect(links.take(slow) == .reply([Order.sleep, 250]))
    }

    @Test func theGatewayTakesOverFromALostChannel() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        try links.openChannel(to: "hsm-0")
        let client = try links.directCall([Order.whoAmI])
        links.openChannels[0].stream.shutDown()
        #expect(try links.call("hsm-0", [Order.whoAmI]) == .failed(.lost))
        #expect(try links.persist("hsm-0", [Order.whoAmI]) == client)
        try links.openChannel(to: "hsm-0")
        #expect(try links.directCall([Order.whoAmI]) == client)
    }

    @Test func aHostThatDoesNotServeExecutesNothing() throws {
        let stage = try GatewayStage()
        let links = try stage.links()
        defer { links.close() }
        try links.openChannel(to: "hsm-0")
        stage.servers[0].announce(.notServing)
        #expect(try links.directCall([Order.echo]) == .failed(.unreachable))
    }

    @Test func onlyTheBlamedCallsOfALostChannelEndWithACrashNotice() throws {
        let stage = try GatewayStage()
        let (links, service) = (try stage.links(), stage.services[0])
        defer { links.close() }
        try links.openChannel(to: "hsm-0")
        let calls: [NodeCall] = try (0..<3).map { _ in
            try links.begin(RouteName(parsing: "hsm-0"), [Order.hold], replyBytes: 1, deadline: soon())
        }
        defer { for _ in calls { service.release.signal() } }
        links.flush()
        let socket = try #require(service.sockets.withLock { $0.last })
        for blamed in [calls[0], calls[2]] { socket.writeCrashNotice(for: blamed.call.number) }
        socket.shutDown()
        for call in calls { try #require(links.wait(for: [call], until: soon()) == 0) }
        let notice = LinkAnswer.reply(try OperationReply.crashNotice.encode())
        #expect(calls.map(links.take) == [notice, .failed(.lost), notice])
    }

    enum Withdrawal: CaseIterable {
        case certificate, outage, disconnection, noUsers
    }

    /// The client retains its objects, so its ring stays open, and it ignores the end of its own connection.
    @Test(arguments: Withdrawal.allCases) func theNodeEndsAChannel(_ withdrawal: Withdrawal) throws {
        let client = try ManualClient()
        let (stage, first) = (client.stage, try client.identity.certificateID())
        let channel = try client.channel()
        let unusedKey = try #require(try client.requestKey())
        #expect(try channel.call([Order.echo]) == .reply(number: 1, reply: [Order.echo]))
        switch withdrawal {
        case .certificate: stage.gateways[0].update(revoked: [first])
        case .outage: stage.gateways[0].rejectApplications("behind")
        case .disconnection: client.link.close()
        case .noUsers: try stage.publish(loginRequired: false)
        }
        #expect(channel.nextFrame() == nil)
        #expect(try client.isRejected(unusedKey))
    }

    @Test func anEnforcedRevocationAppliesToTheNextRequest() throws {
        let client = try ManualClient()
        let (channel, gateway) = (try client.channel(), client.stage.gateways[0])
        let served = client.stage.services[0].served
        let before = served.count.load(ordering: .relaxed)
        gateway.update(revoked: [try client.identity.certificateID()])
        #expect(eventually { gateway.hasEnforcedRevocations })
        #expect((try? channel.call([Order.echo])) == nil)
        #expect(served.count.load(ordering: .relaxed) == before)
    }

    @Test func requestsWaitWhileTheGatewayIsFrozen() throws {
        let client = try ManualClient()
        let (channel, service) = (try client.channel(), client.stage.services[0])
        let thaw = DispatchSemaphore(value: 0)
        defer { thaw.signal() }
        client.stage.peers.onRead.withLock { $0 = { _ in thaw.wait(timeout: .now() + 60) == .success } }
        try client.link.send(ApplicationFrame.synchronize(number: 1_000).encode())
        let socket = try #require(service.sockets.withLock { $0.last })
        try #require(eventually { socket.lease(at: RingClock.now()) == .lapsed })
        try channel.send(ApplicationFrame.call([Order.echo]).encode())
        usleep(300_000)
        #expect(try !channel.receive())
        client.stage.gateways[0].update(revoked: [])
        #expect(!client.stage.gateways[0].hasEnforcedRevocations)
        thaw.signal()
        #expect(channel.nextReply() == .reply(number: 1, reply: [Order.echo]))
    }

    @Test func anythingButACallEndsAChannel() throws {
        let client = try ManualClient()
        let logout = try OperationRequest(number: 1, session: 0, deadlineMilliseconds: 1, operation: .logOut)
            .encode()
        let unfinished: [UInt8] = [100, 0, 0, 0, 2]
        let inputs = try [
            ApplicationFrame.call(logout).encode(), ApplicationFrame.ping.encode(), [255, 255, 255, 255],
            unfinished,
        ]
        for input in inputs {
            let channel = try client.channel()
            try channel.send(input)
            #expect(channel.nextFrame() == nil)
        }
    }

    @Test func anAlteredOrRepeatedRecordEndsAChannel() throws {
        let client = try ManualClient()
        for position in [0, 1, 5, 20, 45, nil] {
            let channel = try client.channel()
            channel.queue(try ApplicationFrame.call([Order.echo]).encode())
            var record = try #require(try channel.takeOutput())
            if let position {
                record[position] ^= 1
            } else {
                _ = try SecureStream.write(record, to: channel.descriptor)
                #expect(channel.nextReply() == .reply(number: 1, reply: [Order.echo]))
            }
            _ = try SecureStream.write(record, to: channel.descriptor)
            #expect(channel.nextReply() == nil)
        }
    }

    @Test func callsBeyondTheLimitAreBusy() throws {
        let client = try ManualClient()
        let channel = try client.channel()
        let calls = try (1...65).flatMap {
            try ApplicationFrame.call([Order.sleep, 50], number: $0).encode()
        }
        try channel.send(calls)
        #expect(channel.nextReply() == .failed(number: 65, .busy))
    }

    @Test func aClientThatDoesNotReadIsNotServedFurther() throws {
        let client = try ManualClient()
        let (channel, service) = (try client.channel(), client.stage.services[0])
        let large = [Order.produce, 0, 0, 15, 0]
        try channel.send(try (1...64).flatMap { try ApplicationFrame.call(large, number: $0).encode() })
        #expect(try client.link.echoes())
        #expect(eventually { service.channels.withLock { $0.last?.isClosed == true } })
        #expect(try #require(service.channels.withLock { $0.last }).claim() == nil)
        #expect(service.served.count.load(ordering: .relaxed) < 50)
    }

    @Test func onlyFrequentCallsOpenAChannelAndFailuresBackOff() {
        let second: Int64 = 1_000_000_000
        var demand = ChannelDemand()
        func callsUntilOpening(at time: Int64) -> Int? { (1...100).first { _ in demand.countCall(at: time) } }
        let rare = (1...100).count { demand.countCall(at: $0 * 2 * second) }
        #expect(rare == 0)
        #expect(callsUntilOpening(at: 300 * second) == 32)
        for _ in 0..<3 { demand.noteFailure(dialedAt: 300 * second, at: 300 * second) }
        #expect(callsUntilOpening(at: 303 * second) == nil)
        #expect(callsUntilOpening(at: 304 * second) == 1)
    }
}
