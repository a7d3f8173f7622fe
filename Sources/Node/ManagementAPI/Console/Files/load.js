// The cluster's usage. The nodes keep the history; the page fetches what is new while a view shows it.

import { read, withParameters } from './cluster.js'
import { changed, remembered, state } from './state.js'

/** The length of the history, in seconds. */
export const kept = 3_600

/** `series` and `missingNodes` of GET /v1/usage, and the latest event `load`. */
export const usage = remembered(() => ({ series: [], missingNodes: [], load: null, problem: null, isBusy: false }))

export function noteLoad(load) {
  usage.load = load
}

/** The series of one dimension: cluster, endpoint, partition or application. */
export function seriesBy(dimension) {
  return usage.series.filter((each) => each.by === dimension)
}

export async function loadUsage() {
  if (usage.isBusy) return
  usage.isBusy = true
  try {
    const answer = await read(withParameters('/v1/usage', { after: seriesBy('cluster')[0]?.history.at(-1)?.at }))
    const series = answer.series.map((fresh) => {
      const known = seriesBy(fresh.by).find((each) => each.name === fresh.name)?.history ?? []
      return { ...fresh, history: [...known.filter((point) => point.at > fresh.current.at - kept), ...fresh.history] }
    })
    Object.assign(usage, { series, missingNodes: answer.missingNodes, problem: null })
  } catch (problem) {
    usage.problem = state.me && problem
  }
  usage.isBusy = false
  changed()
}
