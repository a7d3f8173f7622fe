import ClusterModel
import KeyCatalog
import ManagementModel

// API errors and log messages for rejected changes to partitions, users and objects.

extension ManagementError {
    init(_ refusal: PartitionRefusal, requestID: RequestID?) {
        let (code, detail): (Code, String) =
            switch refusal {
            case .unknown(let name): (.partitionUnknown, "No partition is named '\(name.quotable)'.")
            case .exists(let name): (.partitionExists, "Partition '\(name)' has this name or token label.")
            case .notEmpty(let name, let objects, let users):
                (
                    .partitionNotEmpty,
                    "Partition '\(name)' is not empty (objects: \(objects), users: \(users))."
                )
            case .quotaExceeded(let name, let limit, let isForKeys):
                (
                    .quotaExceeded,
                    "The \(isForKeys ? "key" : "object") quota of partition '\(name)' is \(limit)."
                )
            case .userUnknown(let name):
                (.userUnknown, "The catalog has no application user '\(name.quotable)'.")
            case .userExists(let name):
                (.userExists, "The application user '\(name.quotable)' already exists.")
            case .permissionAdded: (.invalidRequest, "A permission cannot be added to an existing key.")
            }
        self.init(code, detail: detail, requestID: requestID)
    }

    init(_ problem: ObjectProblem, requestID: RequestID?) {
        let (detail, remedy): (String, String) =
            switch problem {
            case .mechanism:
                (
                    "Too few HSMs can generate and replicate keys of this type.",
                    "Choose another type, or run 'hsmcluster partitions change NAME --single-replica true'."
                )
            case .readOnly:
                (
                    "CKA_DESTROYABLE or CKA_MODIFIABLE protects the object.",
                    "The protection cannot be removed."
                )
            case .masterLabel:
                (
                    "In the default partition, this label is reserved for master keys.",
                    "Choose another label, or use 'hsmcluster master-keys'."
                )
            case .useless: ("The key has no use that fits its type.", "Give it at least one.")
            default: ("The template is not valid: \(problem.rawValue).", "Correct the template.")
            }
        self.init(.invalidRequest, detail: detail, whatToDo: remedy, requestID: requestID)
    }
}
