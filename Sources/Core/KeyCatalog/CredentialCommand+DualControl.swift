import ClusterModel

// The dual control rule for cards.

extension Catalog {
    func dualControl(of command: CredentialCommand) -> DualControl {
        .exempt("routine card management, limited by role")
    }
}
