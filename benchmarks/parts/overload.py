"""What remains of the throughput when HSMs are offered twice what they can do."""

from parts.fixtures import Options, e2e
from parts.section import Ratio, Section, Table, figure

METHOD = """Six processes use three nodes and three modelled HSMs over TLS, with default settings. The peak comes from
callers that wait for their replies. Transactions then arrive at random, at twice that rate, and only right results
count. The count begins after 12 s, because the processes need some seconds to recognize the overload."""


def measure(options: Options) -> Section:
    model, test = e2e("load.model"), e2e("load.test_throughput")
    table = Table(["transaction", "distance, ms", "peak, per second", "at twice that rate, per second"])
    section = Section("Overload", METHOD.replace("\n", " "), [table])
    with options.cluster(**model.network_hsms(test.PARTITION).kwargs) as cluster:
        for transaction in ["card"] if options.is_quick else test.CAPACITIES:
            for distance in [0] if options.is_quick else [0, 100]:
                rates = [one["OK"] / test.SECONDS for one in test.peak_and_overload(cluster, transaction, distance)]
                table.rows.append([transaction, str(distance), *map(figure, rates)])
                section.ratios.append(
                    Ratio(f"{transaction} at {distance} ms: overloaded / peak", rates[1] / rates[0], 0.9)
                )
    return section
