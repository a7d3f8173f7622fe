import ClusterModel
import Synchronization

// An application that has loaded the real provider. It runs each scenario in a new session and checks the outcome.

package final class ModelApplication {
    package let monitor: CallMonitor

    private let clock: VirtualClock
    private let random: RandomSource
    private let cluster: any ModelCluster
    private let catalog: ModelCatalog
    private let transport: ModelTransport
    /// Stays open, because closing the last session ends the login.
    private let mainSession: ProviderSession
    private var isLoggedIn = false

    /// - Parameter latency: The range of a request's round trip time.
    package init(
        in cluster: any ModelCluster, at time: Int64 = 0, seed: UInt64, latency: ClosedRange<Int64>,
        planted: Planted = Planted(), trace: ((String) -> Void)? = nil
    ) {
        let random = RandomSource(seed: seed)
        (self.cluster, self.random) = (cluster, random)
        clock = VirtualClock(cluster, at: time)
        monitor = CallMonitor(clock, trace: trace)
        catalog = ModelCatalog(cluster)
        transport = ModelTransport(cluster, catalog, clock, monitor) { random.number(in: latency) }
        mainSession = ProviderSession(transport, catalog, clock, monitor, planted: planted) { random.next() }
    }

    /// An application on two healthy nodes, whose requests all take the same time.
    package convenience init(hsmCount: Int, trace: ((String) -> Void)? = nil) {
        self.init(
            in: StaticCluster(hsmCount: hsmCount, nodeCount: 2), seed: 1, latency: 5_000...5_000, trace: trace
        )
    }

    package func sleep(_ length: Int64) { clock.wait(length) }

    package func pause(after delay: Int64, for length: Int64) { clock.pause(after: delay, for: length) }

    package func restartRandomTokenHost() { transport.restart(random.pick(transport.hosts)) }

    /// The token hosts that have used their HSMs for the last scenario, once for each request.
    package var servingHosts: [HostAddress] { transport.servingHosts.map { $0.address } }
    /// How often a token host has asked for a login.
    package var missingLogins: Int { transport.missingLogins }

    /// A token host that stops loses its state.
    package func setRunning(_ isRunning: Bool, at address: HostAddress) {
        for host in transport.hosts where host.address == address {
            if !isRunning { transport.restart(host) }
            host.isStarting = !isRunning
        }
    }

    /// Runs a scenario, and records a violation in `monitor` unless it ends as expected.
    /// - Parameter followsFailure: The provider may still avoid routes because of an earlier failure.
    @discardableResult
    package func run(
        _ scenario: Scenario, under failures: [InjectedFailure] = [], followsFailure: Bool = false
    )
        -> (outcome: Outcome, requests: Int)
    {
        monitor.begin(scenario, failureCount: failures.count)
        setLogin(!scenario.isLogin)
        let session = mainSession.openAnother()
        let script = ScenarioScript(
            scenario: scenario, session: session, catalog: catalog, monitor: monitor, seed: random.next())
        transport.inject(failures)
        let outcome: Outcome
        do {
            outcome = try script.run() ? .correct : .wrongResult
            isLoggedIn = true
        } catch {
            outcome = error.code == scenario.returnValue ? .correct : .error(error.code)
        }
        let requests = transport.requestCount
        let expectation = Expectation(
            scenario: scenario, failures: failures.filter { $0.request < requests },
            hsmCount: cluster.layout.holders.count,
            followsFailure: followsFailure)
        if !expectation.outcomes.contains(outcome) {
            monitor.fail("\(scenario) ended with \(outcome)\(failures.isEmpty ? "" : " under \(failures)")")
        }
        if (try? session.close()) == nil { monitor.fail("C_CloseSession failed") }
        transport.endFailures()
        checkCleanup()
        if catalog.outcomes.count > 1 { monitor.fail("\(scenario) was applied more than once") }
        catalog.reset()
        return (outcome, requests)
    }

    /// Waits until the provider has forgotten all failures. It probes ejected routes only during calls.
    func recover() {
        for pause in [61_000_000, 100_000, 100_000] as [Int64] {
            clock.wait(pause)
            if (try? mainSession.generateRandom()) == nil {
                monitor.fail("a call failed after all failures had ended")
            }
        }
    }

    private func setLogin(_ isWanted: Bool) {
        guard isLoggedIn != isWanted else { return }
        do {
            if isWanted { try mainSession.logIn() } else { try mainSession.logOut() }
            isLoggedIn = isWanted
            awaitRequests()
        } catch { monitor.fail("a login or logout ended with \(returnValueName(error.code))") }
    }

    /// Also waits for the replacements of crashed token hosts.
    private func awaitRequests() { clock.wait(10_000_000) { clock.isIdle } }

    /// The provider has no thread, so it repeats a lost cleanup request during a later call, and only to a ready route.
    private func checkCleanup() {
        var pause: Int64 = 50_000
        awaitRequests()
        while let host = transport.hosts.first(where: {
            $0.holdsSessionState && transport.condition(of: $0).isReady
        }) {
            guard pause < 200_000_000 else {
                return monitor.fail("\(host.address) still has an object or a stream of a closed session")
            }
            clock.wait(pause)
            try? mainSession.generateRandom()
            awaitRequests()
            pause += pause / 2
        }
    }
}

/// The only source of chance in an application's run.
final class RandomSource: Sendable {
    private let generator: Mutex<SeededGenerator>

    init(seed: UInt64) { generator = Mutex(SeededGenerator(seed: seed)) }

    func next() -> UInt64 { generator.withLock { $0.next() } }
    func number(in range: ClosedRange<Int64>) -> Int64 {
        range.lowerBound + Int64(next() % UInt64(range.count))
    }
    func pick<Element>(_ elements: [Element]) -> Element { elements[Int(next() % UInt64(elements.count))] }
}
