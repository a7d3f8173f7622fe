import ClusterModel

// Which of two keys a card has, and which one to try. A card counts wrong answers and blocks itself after a few, and
// between any two steps of an update the client, the leader or the card may be gone. So every answer is logged before
// it is given, with the key that it was computed with, and so is every handing out of a new key before the key leaves:
//
//            begin (answer)        accepted             handOut              begin, accepted
//   current ───────────────► open ─────────► accepted ─────────► handed out ─────────────────► settled: next is current
//
// Until a key was handed out, only the current one can be right. Afterwards either may be, and exactly one is: the new
// one is tried first, and after an answer of which nobody said what became of it, the other one. That alone is not
// enough, since an answer may never have reached the card: of two keys, the wrong one could be tried again and again
// while every right answer gets lost. So answers are counted for each key since the card last accepted one, and no key
// is tried more often than a card can be wrong without blocking itself (all sequences of cuts are tried in
// CardTrialTests). A card that tells how many tries it has left settles the matter. When all possible answers are used
// up, or the card has refused all that it could have, people decide.

/// Which of a card's possible keys.
package enum KeyChoice: String, Hashable, Sendable, Codable {
    /// The one that it had when it was last known.
    case current
    /// The one that it is being given.
    case next
}

/// Why no answer is given to a card.
package enum TrialRefusal: Error, Hashable, Sendable, Codable {
    /// The card has refused every key that it could have.
    case allRefused
    /// Of that many answers nobody said what became of them, and the card never proved that it has the key.
    case unproven(answers: Int)
    /// The card has so few tries left that none is risked.
    case fewTriesLeft(Int)
    /// The new key is handed out only to a card that has just accepted its present key.
    case notAccepted
    /// The card may have the new key already.
    case handedOut
    /// Another answer was given since, or what became of this one is known.
    case anotherTrial(UInt32)
}

/// What is known of which key opens a card.
package struct CardTrial: Hashable, Sendable {
    /// What has happened.
    package struct Flags: OptionSet, Hashable, Sendable {
        package var rawValue: UInt8
        /// Wraps the bits.
        package init(rawValue: UInt8) { self.rawValue = rawValue }
        /// The new key may be on the card.
        package static let handedOut = Flags(rawValue: 1)
        /// The last answer was computed with the new key.
        package static let lastWasNext = Flags(rawValue: 2)
        /// Nobody has said what became of the last answer.
        package static let open = Flags(rawValue: 4)
        /// The card has refused the present key.
        package static let currentRefused = Flags(rawValue: 8)
        /// The card has refused the new key, or proved since that it has the present one.
        package static let nextRefused = Flags(rawValue: 16)
        /// The card has accepted a key at some time.
        package static let proven = Flags(rawValue: 32)
        /// The card has accepted the last answer.
        package static let accepted = Flags(rawValue: 64)
        /// The new key is the one of the card's maker: it goes out of use.
        package static let isReset = Flags(rawValue: 128)
    }

    /// The longest challenge of the service's own, in bytes.
    static let challengeBytes = 16
    /// The longest digest of a card's challenge, in bytes.
    static let questionBytes = 8

    /// What has happened.
    package internal(set) var flags: Flags = []
    /// How many answers with each key may have been wrong: those given since the card last accepted one.
    package internal(set) var currentAnswers: UInt8 = 0
    /// The same with the new key.
    package internal(set) var nextAnswers: UInt8 = 0
    /// How many tries the card said to have left before the last answer; 0 when it did not say.
    package internal(set) var triesLeft: UInt8 = 0
    /// Numbers the answers.
    package internal(set) var number: UInt32 = 0
    /// The challenge that the card was given with the open answer, where it has to prove itself in turn.
    package internal(set) var challenge: [UInt8] = []
    /// A digest of the card's challenge that the open answer is for.
    package internal(set) var question: [UInt8] = []
    /// Whether people relayed the last response, so that a rejection may be due to a typing error.
    package internal(set) var isManual = false

    /// Whether a rejection of the last response leaves its key a candidate. This requires that no other key is
    /// possible, and that another rejection would not block the card.
    private var allowsRetry: Bool {
        let hasTwoKeys =
            flags.contains(.handedOut) && flags.isDisjoint(with: [.currentRefused, .nextRefused])
        return isManual && !hasTwoKeys
            && Int(currentAnswers) + Int(nextAnswers) < CredentialLimits.openAnswers
    }

    /// Whether the latest answer was for this very question, and nothing is known of its end: the same answer again is
    /// no other try.
    func isOpen(for question: [UInt8], triesLeft: Int?) -> Bool {
        !question.isEmpty && self.question == question && flags.contains(.open)
            && UInt8(clamping: triesLeft ?? 0) == self.triesLeft
    }

    /// Which key to try now. `hasNext`: a new key is on its way to the card. `triesLeft`: what the card says, if it
    /// does.
    /// - Throws: why none is tried.
    package func choice(hasNext: Bool, triesLeft: Int?) throws(TrialRefusal) -> KeyChoice {
        let counts = counts(triesLeft)
        let mayBeNext = hasNext && flags.contains(.handedOut) && !flags.contains(.nextRefused)
        let mayBeCurrent = !flags.contains(.currentRefused)
        // With one key left of a card that has proved to have one, that key is right.
        let isCertain = flags.contains(.proven) && mayBeNext != mayBeCurrent
        if let triesLeft, triesLeft < (isCertain ? 1 : CredentialLimits.triesLeft) {
            throw .fewTriesLeft(triesLeft)
        }
        let next = mayBeNext && (isCertain || counts.next < CredentialLimits.openAnswers)
        let current = mayBeCurrent && (isCertain || counts.current < CredentialLimits.openAnswers)
        switch (current, next) {
        case (false, false):
            guard mayBeNext || mayBeCurrent else { throw .allRefused }
            throw .unproven(answers: counts.current + counts.next)
        case (true, false): return .current
        case (false, true): return .next
        case (true, true): return flags.isSuperset(of: [.open, .lastWasNext]) ? .current : .next
        }
    }

    /// What the card's counter tells of the last answer: fewer tries than before it mean that it was wrong.
    mutating func learn(triesLeft: Int?) {
        guard let triesLeft, flags.contains(.open), triesLeft < Int(self.triesLeft) else { return }
        if !allowsRetry { flags.insert(flags.contains(.lastWasNext) ? .nextRefused : .currentRefused) }
        end()
    }

    /// How many answers may have been wrong. A card that tells how many tries are left knows better.
    private func counts(_ triesLeft: Int?) -> (current: Int, next: Int) {
        guard let triesLeft else { return (Int(currentAnswers), Int(nextAnswers)) }
        let used = max(0, CredentialLimits.openAnswers - (triesLeft - 1))
        return (used, used)
    }

    /// An answer computed with `choice` is about to be given.
    mutating func begin(_ choice: KeyChoice, challenge: [UInt8], question: [UInt8] = [], triesLeft: Int?) {
        number &+= 1
        isManual = false
        count(triesLeft)
        switch choice {
        case .current: currentAnswers = min(currentAnswers, .max - 1) + 1
        case .next: nextAnswers = min(nextAnswers, .max - 1) + 1
        }
        self.triesLeft = UInt8(clamping: triesLeft ?? 0)
        flags.subtract([.accepted, .lastWasNext])
        flags.insert(.open)
        if choice == .next { flags.insert(.lastWasNext) }
        self.challenge = challenge
        self.question = question
    }

    private mutating func close(_ number: UInt32) throws(TrialRefusal) {
        guard number == self.number, flags.contains(.open) else { throw .anotherTrial(self.number) }
        end()
    }

    /// What became of the latest answer is known.
    private mutating func end() {
        flags.remove(.open)
        (challenge, question) = ([], [])
    }

    /// The card has accepted answer `number`: it has the key that this was computed with.
    mutating func accept(_ number: UInt32) throws(TrialRefusal) -> KeyChoice {
        // Said once more. A new key became the present one the first time, and another one may be on its way by now.
        if number == self.number, flags.contains(.accepted) { return .current }
        try close(number)
        (currentAnswers, nextAnswers) = (0, 0)
        flags.formUnion([.proven, .accepted])
        guard !flags.contains(.lastWasNext) else { return .next }
        flags.remove(.currentRefused)
        flags.insert(.nextRefused)
        return .current
    }

    /// The card has refused answer `number`.
    mutating func refuse(_ number: UInt32) throws(TrialRefusal) {
        let refused = flags.contains(.lastWasNext) ? Flags.nextRefused : .currentRefused
        // Said once more.
        if number == self.number, flags.isDisjoint(with: [.open, .accepted]),
            flags.contains(refused) || isManual
        {
            return
        }
        try close(number)
        if !allowsRetry { flags.insert(refused) }
    }

    /// The card's algorithm shows which of its two possible keys it has.
    mutating func identify(_ choice: KeyChoice) {
        flags.insert(choice == .next ? .currentRefused : .nextRefused)
        flags.remove(choice == .next ? .nextRefused : .currentRefused)
    }

    /// The new key is about to leave, for the card that accepted answer `number`.
    mutating func handOut(_ number: UInt32) throws(TrialRefusal) {
        guard number == self.number else { throw .anotherTrial(self.number) }
        guard flags.contains(.accepted), !flags.contains(.lastWasNext) else { throw .notAccepted }
        flags.insert(.handedOut)
        flags.remove(.nextRefused)
    }

    /// Whoever had the new key for the card that accepted answer `number` knows whether the card took it, though
    /// neither has been proved since. Should that not be true, somebody who lets the card be tried again has both keys
    /// tried.
    mutating func note(_ number: UInt32, isTaken: Bool) throws(TrialRefusal) {
        // The card may have been asked to prove the new key already.
        let isAsked = isTaken && number &+ 1 == self.number && flags.isSuperset(of: [.open, .lastWasNext])
        guard number == self.number || isAsked else { throw .anotherTrial(self.number) }
        guard flags.contains(.handedOut), isAsked || flags.contains(.accepted) else { throw .notAccepted }
        flags.insert(isTaken ? .currentRefused : .nextRefused)
    }

    /// The card has the new key, which is its present one from now on.
    mutating func settle() {
        flags = [.proven, .accepted, .lastWasNext]
        (currentAnswers, nextAnswers) = (0, 0)
        (challenge, question) = ([], [])
    }

    /// Somebody has looked at the card, which has that many tries left, and wants it tried again.
    mutating func allowAgain(triesLeft: Int) throws(TrialRefusal) {
        guard triesLeft >= CredentialLimits.triesLeft else { throw .fewTriesLeft(triesLeft) }
        flags.subtract([.currentRefused, .nextRefused])
        count(triesLeft)
    }

    /// The card is to get its factory key back.
    mutating func beginReset() {
        flags.insert(.isReset)
        flags.remove(.nextRefused)
        nextAnswers = 0
    }

    /// The present key was recorded wrongly, and is another one now. The card's wrong answers still count.
    mutating func forgetRefusals() {
        flags.subtract([.currentRefused, .nextRefused, .handedOut])
        if flags.contains(.open) { end() }
    }

    /// The new key never came to be, so every answer with it told the card nothing.
    mutating func takeBack() {
        if flags.contains(.lastWasNext), flags.contains(.open) { end() }
        flags.subtract([.handedOut, .nextRefused, .lastWasNext, .accepted, .isReset])
        nextAnswers = 0
    }

    private mutating func count(_ triesLeft: Int?) {
        let counts = counts(triesLeft)
        (currentAnswers, nextAnswers) = (UInt8(clamping: counts.current), UInt8(clamping: counts.next))
    }
}
