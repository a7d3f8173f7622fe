// Vendor presets as the interfaces show them.

import ClusterConfiguration
import ManagementModel

extension ConnectionTemplate {
    /// A preset as the interfaces show it.
    /// - Parameter found: The module's path on this machine; nil when it is not there.
    package init(_ template: VendorTemplate, found: String?) {
        self.init(
            name: template.name, title: template.title, fileNames: template.fileNames,
            configurationVariable: template.configurationVariable, note: template.note, found: found)
        environment = template.environment.isEmpty ? nil : template.environment
        source = template.source
    }
}
