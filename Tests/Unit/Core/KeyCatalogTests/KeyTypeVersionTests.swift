// A leader that predates a key type still logs requests for it, and every node must then reject them as it does.

import ClusterModel
import KeyCatalog
import Testing

struct KeyTypeVersionTests {
    private static let set = ObjectAttribute(CKA.PARAMETER_SET, number: 2)
    private static let pair = ApplicationKey(
        mechanism: CKM.ML_DSA_KEY_PAIR_GEN, template: [], publicTemplate: [set])
    private static let publicKey = [
        ObjectAttribute(CKA.CLASS, number: CKO.PUBLIC_KEY), ObjectAttribute(CKA.KEY_TYPE, number: CKK.ML_DSA),
        set,
        ObjectAttribute(CKA.VALUE, [UInt8](repeating: 1, count: 1_952)),
    ]

    @Test(
        arguments: [(.generate(pair.completed()), .mechanism), (.create(publicKey), .value)]
            as [(ObjectRequest, ObjectProblem)])
    func mlDSAKeyIsStoredOnlyIfTheLeaderKnewItsType(request: ObjectRequest, earlierResult: ObjectProblem) {
        var (catalog, changes) = (Catalog(), [RowChange]())
        var order = ObjectOrder(
            requestID: identifier(1), operation: identifier(2), minimumReplicas: 1, repairSources: 1,
            createdAt: 0)
        order.owner = ObjectOwner(partition: Partition.defaultSlot)
        let rejected = catalog.apply(
            .object(request, order), term: Term(1), index: LogIndex(1), changes: &changes)
        #expect(rejected == .refused(.objectRefused(earlierResult)))

        order.version = request.createdKind?.commandVersion
        #expect(CatalogCommand.object(request, order).version == CatalogCommand.mechanismVersion)
        _ = catalog.apply(.object(request, order), term: Term(1), index: LogIndex(2), changes: &changes)
        #expect(catalog.keys.count + catalog.objectsInOrder.count == 1)
    }
}
