import ClusterModel
import LogModel

// Creates an engine, when a node starts and when it migrates.

package struct LogStart: Sendable {
    package var settings: NodeSettings
    package var controlPlane: ControlPlane
    package var state: RecoveredState
    package var appliedIndex: LogIndex
    package var incarnation: UInt64
    package var seed: UInt64

    package init(
        settings: NodeSettings, controlPlane: ControlPlane, state: RecoveredState, appliedIndex: LogIndex,
        incarnation: UInt64, seed: UInt64
    ) {
        self.settings = settings
        self.controlPlane = controlPlane
        self.state = state
        self.appliedIndex = appliedIndex
        self.incarnation = incarnation
        self.seed = seed
    }

    /// Nil if the settings do not provide the engine.
    package func engine() -> (any ReplicatedLog)? {
        controlPlane.engine == .builtin ? BuiltinLog(self) : settings.externalLog?(self)
    }
}

extension RecoveredState {
    /// The configuration selects the engine only for an empty disk, so editing it cannot split a cluster.
    package func controlPlane(configured: ControlPlane.Engine) -> ControlPlane {
        hardState.controlPlane
            ?? (end.index == .zero && hardState.term == .zero ? ControlPlane(configured) : .standard)
    }
}
