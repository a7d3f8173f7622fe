import ClusterModel

// What is found on an endpoint, and when to try again what failed there. Nobody misses it when the leader changes.

/// What a leader remembers of one endpoint.
struct EndpointCare: Sendable {
    /// The latest scan.
    var scan: Scan?
    /// The keys of other applications, as of the latest scan that has asked for them.
    var nativeKeys: (names: Set<ForeignObject>, digest: UInt64) = ([], 0)
    var isBeingScanned = false
    /// When it may be scanned again.
    var scanRetryAt: Instant?
    var scanFailures = 0
    /// When a scan was last compared with the catalog.
    var reconciledAt: Instant?
    /// CKA_EXTRACTABLE of the cluster's objects in that scan.
    var extractability: [KeyIdentity: Bool] = [:]
    /// Objects that the next scans search for, lowest value first.
    var searches: [KeyIdentity: Int] = [:]
    var qualification = QualificationState()
    var keyTrials = KeyTrialState()
    var losses: LossState = LossState()
    var backlog = CopyBacklog()
    var enrolFailures = 0
    /// Why the latest enrolment has failed.
    var enrolProblem: String?
    /// Keys of which the latest scan found several objects, and when the scan was asked for that found them first.
    var doubled: [KeyIdentity: Instant] = [:]
    /// Sources that the latest scan showed as not extractable, and when that was first seen.
    var restricted: [KeyIdentity: Instant] = [:]
    /// Since when no live node has been able to use it.
    var failingSince: Instant?
    /// Since when a login claim has stood.
    var claim: (index: LogIndex, since: Instant)?
    /// A new endpoint receives the application keys below this number before it serves.
    var fillMark: UInt64?
    /// When enrolment may be tried again.
    var enrolRetryAt: Instant?
    /// When it was last asked about sealed replication.
    var surveyedAt: Instant?
    var needsSurvey = false

    /// It became usable, or ceased to be: what was found before says nothing about now.
    mutating func forgetFailures() {
        scan = nil
        scanRetryAt = nil
        enrolRetryAt = nil
        surveyedAt = nil
        reconciledAt = nil
        extractability = [:]
        qualification.retryAt = nil
        fillMark = nil
    }
}

/// The objects found on an endpoint.
struct Scan: Sendable {
    /// When it was asked for: what came later may be missing.
    var askedAt: Instant
    private(set) var objects: [KeyObject] = []
    /// The objects that do not have an application key's label. Label allocation reads only these.
    private(set) var labelled: [KeyObject] = []
    /// Nil for a full listing.
    var query: InventoryQuery?
    var revision: UInt64?
    /// How many objects on the token may be missing from `objects`.
    var unread = 0
    var isComplete: Bool { unread == 0 }
    /// True when something was missing: the next one is asked for as soon as `EndpointCare.scanRetryAt` allows.
    var isRepeatedSoon = false

    /// Starts with the objects of the previous scan.
    init(askedAt: Instant, query: InventoryQuery?, after previous: Scan?) {
        (self.askedAt, self.query) = (askedAt, query)
        if let previous { (objects, labelled) = (previous.objects, previous.labelled) }
    }

    mutating func apply(_ update: InventoryUpdate) {
        var update = update
        update.apply(to: &objects)
        update.added.removeAll { $0.label.hasPrefix(ObjectLabel.prefix) }
        update.apply(to: &labelled)
    }
}
