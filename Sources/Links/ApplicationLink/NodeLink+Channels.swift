import ClusterModel
import Glibc
import OperationWire
import RingLink
import TransportSecurity

// Opens, supervises and closes the direct channels of a link. All of this runs under the link's lock. Only the reading
// thread advances a setup, so it always knows every channel on which a reply can arrive.

extension NodeLink {
    /// Windows waits for at most 64 sockets at once.
    private static let mostChannels = 32
    /// A busy application asks for the node's status after this many calls, and any other after this time.
    private static let pingInterval: (calls: Int, nanoseconds: Int64) = (32, 1_000_000_000)

    /// The channel for a call to one of the node's own token hosts; nil to use the gateway.
    func channel(to endpoint: String, _ state: inout State, _ now: Int64) -> LinkChannel? {
        guard state.offersChannels else { return nil }
        guard let channel = state.channels.first(where: { $0.endpoint == endpoint }) else {
            if state.demands[endpoint, default: ChannelDemand()].countCall(at: now),
                state.channels.count < Self.mostChannels, queue(.requestChannel(endpoint: endpoint), &state)
            {
                state.demands[endpoint]?.awaitsKey = true
            }
            return nil
        }
        guard channel.phase == .open, channel.silentSince == nil, !isIdle(channel, state, now) else {
            return nil
        }
        channel.usedAt = now
        // The link must stay alive although it carries no call: it brings withdrawals and the load of the token hosts.
        state.callsSincePing += 1
        let isBusy = state.callsSincePing >= Self.pingInterval.calls
        ping(
            after: isBusy ? ApplicationLinkLimits.heartbeatNanoseconds : Self.pingInterval.nanoseconds,
            &state, now)
        return channel
    }

    /// Takes the node's response to `requestChannel`.
    func dialChannel(to endpoint: String, key: SecretValue?, _ state: inout State) throws(WireError) {
        guard state.demands[endpoint]?.awaitsKey == true else { throw .wrongFormat }
        state.demands[endpoint]?.awaitsKey = false
        let now = RingClock.now()
        guard state.channels.count < Self.mostChannels, let address = state.address,
            let key = key.flatMap({ PreSharedKey(encoded: $0) }),
            let stream = try? dialer.channel(to: address, key: key)
        else {
            state.demands[endpoint]?.noteFailure(dialedAt: now, at: now)
            return
        }
        state.channels.append(LinkChannel(to: endpoint, stream: stream, at: now))
    }

    /// Takes what the reading thread has found on a channel's socket.
    func receive(_ input: inout SocketInput, on channel: LinkChannel, _ state: inout State) {
        guard state.channels.contains(where: { $0 === channel }) else { return }
        let now = RingClock.now()
        do throws(LinkFailure) {
            guard channel.phase == .open else { return try channel.advance() }
            guard try input.deliver(to: channel.stream) else { return }
            (channel.heardAt, channel.silentSince) = (now, nil)
            do throws(WireError) {
                while let frame = try channel.stream.next() {
                    switch frame {
                    case .reply(let number, let reply): end(number, .reply(reply), from: channel, &state)
                    case .failed(let number, let failure):
                        end(number, .failed(failure), from: channel, &state)
                    case .status: break
                    default: throw .wrongFormat
                    }
                }
            } catch { throw .tlsFailed("the token host sent an invalid frame") }
        } catch { fail(channel, &state, now) }
    }

    /// Call after all sockets have been read.
    func checkChannels(_ state: inout State, _ now: Int64) {
        for channel in state.channels {
            if channel.phase != .open {
                if now - channel.dialedAt > ApplicationLinkLimits.handshakeNanoseconds {
                    fail(channel, &state, now)
                }
            } else if isIdle(channel, state, now) {
                close(channel, &state, now)
            } else {
                checkSilence(of: channel, &state, now)
            }
        }
    }

    /// A firewall may have forgotten the connection, and a call would be lost in finding that out.
    private func isIdle(_ channel: LinkChannel, _ state: State, _ now: Int64) -> Bool {
        now - channel.usedAt > NodeLinkLimits.idleNanoseconds && !state.calls.contains { $0.isOn(channel) }
    }

    private func checkSilence(of channel: LinkChannel, _ state: inout State, _ now: Int64) {
        // Further replies may be waiting behind those that have just been read.
        while channel.heardAt < now,
            let call = state.calls.first(where: { $0.isOn(channel) && now > $0.expiry })
        {
            end(call.number, .failed(.lost), from: channel, &state)
        }
        let oldest: Int64? = state.calls.first { $0.isOn(channel) }?.sentAt
        guard let since = channel.silentSince ?? oldest.map({ max($0, channel.heardAt) }) else { return }
        if now - since > NodeLinkLimits.lostNanoseconds { return fail(channel, &state, now) }
        if now - since > NodeLinkLimits.suspectNanoseconds, channel.silentSince == nil {
            channel.silentSince = since
            if state.pingedAt != nil, state.silentSince == nil {
                state.silentSince = max(since, state.heardAt)
            }
        }
        // The node's response, or its absence, shows whether a silence concerns only this channel.
        let heartbeat = ApplicationLinkLimits.heartbeatNanoseconds
        if now - since >= heartbeat { ping(after: heartbeat, &state, now) }
    }

    private func ping(after silence: Int64, _ state: inout State, _ now: Int64) {
        guard state.pingedAt == nil, now - state.heardAt >= silence else { return }
        (state.pingedAt, state.callsSincePing) = (now, 0)
        queue(.ping, &state)
    }

    private func fail(_ channel: LinkChannel, _ state: inout State, _ now: Int64) {
        state.demands[channel.endpoint]?.noteFailure(dialedAt: channel.dialedAt, at: now)
        close(channel, &state, now)
    }

    /// A call that has crashed its token host must not be repeated freely, and only the gateway can still tell whether
    /// it has. The calls of the channel therefore stay open until the gateway responds or the link fails.
    private func close(_ channel: LinkChannel, _ state: inout State, _ now: Int64) {
        channel.stream.shutDown()
        state.channels.removeAll { $0 === channel }
        let lost = state.calls.filter { $0.isOn(channel) }
        state.calls = state.calls.filter { !$0.isOn(channel) } + lost
        for call in lost {
            call.moveToGateway(at: now)
            // The limit on calls bounds these frames, so a backlog need not drop them.
            let query = ApplicationFrame.queryLostCall(number: call.number, endpoint: channel.endpoint)
            if !queue(query, backlogBytes: .max, &state) { end(call.number, .lost, &state) }
        }
    }
}
