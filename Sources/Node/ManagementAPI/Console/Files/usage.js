// Cluster – Usage: throughput, errors and latency of the whole cluster, by HSM, partition and application.

import { h } from './dom.js'
import { latency } from './format.js'
import { graphs, rate } from './graphs.js'
import { loadUsage, seriesBy, usage } from './load.js'
import { field, notice, panel, refusal, table } from './parts.js'
import { changed, remembered } from './state.js'

const dimensions = { cluster: 'Whole cluster', endpoint: 'HSM', partition: 'Partition', application: 'Application' }
/** More curves could not be told apart, so only the busiest series are drawn. */
const drawn = 12
const chosen = remembered(() => ({ by: 'application' }))

export const usagePage = {
  title: 'Usage',
  roles: ['administrator', 'custodian', 'auditor'],
  enter: loadUsage,
  poll: loadUsage,
  draw: () => [
    refusal(usage.problem), missingNotice(usage.missingNodes),
    h('div', { class: 'filters flush', key: 'by' }, field('Graphs by', 'by', {
      control: 'select', value: chosen.by, options: Object.entries(dimensions),
      onchange: (event) => {
        chosen.by = event.target.value
        changed()
      },
    })),
    graphs(busiest(seriesBy(chosen.by))),
    panel('Last ten seconds', null, table('Usage figures', [
      { title: 'By', cell: (series) => dimensions[series.by] ?? series.by },
      { title: 'Name', kind: 'wide', cell: (series) => h('strong', {}, series.name) },
      { title: 'Calls per second', kind: 'end', cell: ({ current }) => rate(current.operationsPerSecond) },
      { title: 'Errors per second', kind: 'end', cell: ({ current }) => rate(current.errorsPerSecond) },
      { title: 'p50', kind: 'end', cell: ({ current }) => latency(current.p50Microseconds) },
      { title: 'p99', kind: 'end', cell: ({ current }) => latency(current.p99Microseconds) },
    ], usage.series, { key: (series) => `${series.by} ${series.name}`, empty: 'Loading…' })),
  ],
}

/** @param {number[]} nodes The nodes that do not report. */
export function missingNotice(nodes) {
  return nodes.length > 0 && notice('warn', `The calls and applications of ${nodes.map((id) => `node ${id}`).join(' and ')} are unknown.`)
}

/** @param {object[]} all UsageSeries of the API. They keep their order, and so their colours. */
function busiest(all) {
  const totals = new Map(all.map((series) =>
    [series, [...series.history, series.current].reduce((sum, point) => sum + point.operationsPerSecond + point.errorsPerSecond, 0)]))
  const top = [...all].sort((first, second) => totals.get(second) - totals.get(first)).slice(0, drawn)
  return all.filter((series) => top.includes(series))
}
