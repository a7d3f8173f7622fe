// Clients – Applications: the processes that use the cluster on any node, and why their calls have failed.

import { read, withParameters } from './cluster.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { paged, turning } from './pages.js'
import { explained, mark, panel, refusal, table } from './parts.js'
import { missingNotice } from './usage.js'

const renewalMilliseconds = 30 * 86_400_000
const list = paged((after) => read(withParameters('/v1/applications', { after, limit: 50 })))

export const applications = {
  title: 'Applications',
  roles: ['administrator', 'custodian', 'auditor'],
  enter: list.first,
  poll: list.refresh,
  draw: () => [
    refusal(list.problem),
    list.answer && missingNotice(list.answer.missingNodes),
    panel('Connected, or with errors in the last hour', turning(list, 'applications'), table('Applications', [
      { title: 'User', cell: (one) => explained(h('strong', {}, one.user ?? 'no login'), one.partition && `partition ${one.partition}`) },
      { title: 'Address', cell: (one) => explained(one.address ?? 'local', `process ${one.process}`) },
      { title: 'Client', cell: (one) => explained(one.client, expiry(one.certificateExpiresAt)) },
      { title: 'Provider', cell: (one) => one.providerVersion ?? 'unknown' },
      { title: 'Routes', cell: routes },
      { title: 'Failovers', kind: 'end', cell: (one) => count(one.failovers) },
      { title: 'Last errors', kind: 'wide reason', cell: errors },
    ], list.answer?.applications ?? [], { key: (one) => one.id, empty: list.answer ? 'No applications.' : 'Loading…' })),
  ],
}

/** @param {string | undefined} at When the client's certificate expires. */
function expiry(at) {
  return at && mark(`expires ${at.slice(0, 10)}`, Date.parse(at) - Date.now() < renewalMilliseconds ? 'warn' : 'good')
}

/** @param {object} one An ApplicationInfo of the API. */
function routes(one) {
  if (!one.connected) return mark('disconnected', 'none')
  return [...new Set(one.routes.map((route) => route.endpoint))].sort().map((name) => h('div', { class: 'short' },
    `${name} via node ${one.routes.filter((route) => route.endpoint === name).map((route) => route.node).join(', ')}`))
}

/** @param {object} one An ApplicationInfo of the API. */
function errors(one) {
  return one.lastErrors.length === 0 ? '–' : h('ul', { class: 'errors' }, one.lastErrors.map((error) =>
    h('li', {}, explained(h('code', {}, `${error.function} ${error.returnValue}`), time(error.at, { seconds: true }), `: ${error.reason}`))))
}
