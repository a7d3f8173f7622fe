// A swarm with every fault in it. Such a run explores less than one with few faults, but it shows in a bounded time
// that the generator can make each fault while each other one is active.

extension Swarm {
    /// Turns everything on, each at a rate that lets the cluster get some work done.
    mutating func turnEverythingOn(_ dice: inout Dice) {
        safetyPhase = 60_000_000
        nodes = dice.pick([3, 5])
        endpoints = 3
        clients = 4
        minimumReplicas = 1
        tick = 50_000
        isStream = false
        delay = 200...60_000
        loss = 0.02
        duplication = 0.02
        writeTime = 2_000...60_000
        diskStall = 0.01
        powerCut = 0.5
        snapshotEntries = 8
        entriesKept = 3
        snapshotChunkBytes = 2_000
        crashInInstall = 0.3
        crashAtStep = 1_500
        clockDriftPercent = 2
        callTime = 1_000...30_000
        callFault = 0.25
        callFaults = CallFault.allCases
        lateness = 5_000_000
        invisibility = 8_000_000
        wrongPIN = 0.3
        strikes = Strike.allCases
        strikePause = 700_000
        thinkTime = 300_000
        disk.damage = 0.9
        disk.kinds = DiskFaults.Damage.allCases
        membership.spares = 2
        membership.pause = 1_500_000
        membership.loss = 0.35
        endpointWork.spares = 1
        endpointWork.pause = 2_000_000
        endpointWork.force = 0.1
        laterStrikes = LaterStrike.allCases
        laterRaces.replay = 0.02
        laterRaces.successorAsked = 0.1
        laterRaces.tokenLoss = 0.01
        laterRaces.originLoss = 0.1
        laterRaces.destroyFault = 0.1
        laterRaces.holdPause = 10_000_000
        applications.count = 2
        frontEnd.pause = 600_000
        frontEnd.cards = 2
        frontEnd.interruption = 0.2
        isUpgrade = true
        reinstallation = 0.1
        routeCutPause = 5_000_000
    }
}
