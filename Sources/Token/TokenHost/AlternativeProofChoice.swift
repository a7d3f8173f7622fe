import ClusterModel

// An HSM that cannot compute a key's proof may fail in other functions too, so each alternative has its own state.

/// Chooses among the alternative proofs of one replica.
struct AlternativeProofChoice {
    /// The functions that have a recorded proof.
    var functions: [AlternativeProof.Function] = []
    private var series: [AlternativeProof.Function: ProofSeries] = [:]

    subscript(function: AlternativeProof.Function) -> ProofSeries {
        get { series[function] ?? ProofSeries() }
        set { series[function] = newValue }
    }

    var showsDamage: Bool { series.values.contains(where: \.showsDamage) }

    /// False if each one has ended with an error or hangs.
    func mayPass(at now: Int64) -> Bool {
        functions.contains { self[$0].mayPass(at: now) }
    }

    /// - Parameter used: The function that applications use. Only its proof finds a fault in that function alone.
    func choose(preferring used: AlternativeProof.Function?, encryptionHangs: Bool, at now: Int64)
        -> AlternativeProof.Function?
    {
        let candidates: [AlternativeProof.Function] = functions.filter {
            $0 != .cbcEncryption || $0 == used || !encryptionHangs
        }
        let responsive: [AlternativeProof.Function] = candidates.filter { !self[$0].isOverdue(at: now) }
        if let failed = responsive.first(where: { self[$0].showsDamage }) { return failed }
        if let used, responsive.contains(used),
            !self[used].hasError || now - ProofSchedule.recent >= self[used].retryAt
        {
            return used
        }
        return responsive.first { !self[$0].hasError } ?? responsive.min {
            self[$0].retryAt < self[$1].retryAt
        }
            ?? candidates.first
    }

    mutating func endPauses() {
        for function in series.keys { self[function].pausedUntil = .min }
    }

    /// The key's proof has given a verdict, which replaces theirs.
    mutating func reset() { series = [:] }
}
