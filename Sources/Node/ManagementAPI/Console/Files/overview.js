// The cluster at a glance: its nodes, its endpoints as each node sees them, where each key stands, and how fast it all
// is.

import { lastBackup } from './backups.js'
import { answers, conditions } from './conditions.js'
import { h } from './dom.js'
import { count, latency, several } from './format.js'
import { graphs } from './graphs.js'
import { loadUsage, seriesBy, usage } from './load.js'
import { behind, nodeState } from './nodes.js'
import { explained, mark, panel, shortMark, table } from './parts.js'
import { isAvailable, isUnknown, state, unknownSuffix } from './state.js'
import { topology } from './topology.js'
import { missingNotice } from './usage.js'

/** So many keys have their replicas shown here; the others are under Master keys. */
const keysShown = 12
/** With more keys than this, their columns have room for a shape only. */
const keysWithWords = 5

export const overview = {
  title: 'Overview',
  enter: loadUsage,
  poll: loadUsage,
  draw: () => [
    answers(), conditions(true), topology(), tiles(), conditions(false),
    missingNotice(usage.missingNodes), graphs(seriesBy('endpoint')), members(), endpoints(), replicas(),
  ],
}

function tiles() {
  const { nodes, endpoints, masterKeys, leader, term, quorum, orphans } = state.status
  const members = nodes.filter((node) => node.membership !== 'removed')
  const kept = endpoints.filter((endpoint) => endpoint.state !== 'removed')
  const key = masterKeys.find((each) => each.active)
  const now = usage.load?.endpoints
  const unknown = kept.filter((each) => each.state === 'unknown').length
  const tile = (title, figure, under) => h('div', { class: 'tile', key: title },
    h('dt', {}, title), h('dd', { class: 'figure' }, figure), h('dd', { class: 'quiet' }, under))
  return h('dl', { class: 'tiles', key: 'tiles' },
    tile('Leader', leader === null ? 'none' : `Node ${leader}`, `term ${term}, ${quorum ? 'quorum' : 'no quorum'}`),
    tile('Nodes alive', `${members.filter((node) => node.state === 'alive').length} of ${members.length}`,
      `commit index ${count(state.status.commitIndex)}`),
    tile('Endpoints in service', `${kept.filter((each) => each.state === 'in service').length} of ${kept.length}`,
      unknown > 0 ? `${unknown} unknown` : orphans > 0 ? `${several(orphans, 'orphaned object')} known` : 'no orphaned objects'),
    tile('Active master key', key?.label ?? 'none', key
      ? `${key.algorithm}, ${several(key.replicas.filter(isAvailable).length, 'available replica')}${unknownSuffix(key.replicas)}`
      : 'generate one under Master keys'),
    tile('Last backup', lastBackup(), h('a', { href: '#/backups' }, 'Backups')),
    now && tile('Operations per second', count(Math.round(now.reduce((sum, each) => sum + each.operationsPerSecond, 0))),
      usage.load.missingNodes?.length > 0 ? `without node ${usage.load.missingNodes.join(', ')}`
        : `${several(now.reduce((sum, each) => sum + (each.outstanding ?? 0), 0), 'call')} in progress`))
}

function members() {
  const { nodes, node: answering } = state.status
  return panel('Nodes', h('a', { href: '#/nodes' }, 'Nodes'), table('Nodes', [
    { title: 'Node', cell: (node) => [h('strong', {}, node.id), node.id === answering && h('span', { class: 'quiet' }, ' this node')] },
    { title: 'State', cell: nodeState },
    { title: 'Role', cell: (node) => node.role === 'leader' ? h('strong', {}, 'leader') : node.role },
    { title: 'Membership', cell: (node) => node.membership ?? '–' },
    { title: 'Log', cell: behind },
    { title: 'API', kind: 'wide', cell: (node) => h('code', {}, node.api ?? node.address) },
  ], nodes, { key: (node) => node.id }))
}

function endpoints() {
  const { endpoints, nodes } = state.status
  const observers = nodes.filter((node) => node.membership !== 'removed')
  return panel('Endpoints', h('a', { href: '#/connections' }, 'Connections'), table('Endpoints', [
    { title: 'Endpoint', cell: (endpoint) => h('strong', {}, endpoint.name) },
    { title: 'State', kind: 'wide reason', cell: (endpoint) => explained(mark(endpoint.state), endpoint.error) },
    { title: 'Missing keys', kind: 'end', cell: (endpoint) => endpoint.missingKeys ?? '–' },
    ...observers.map((node) => ({ title: `From node ${node.id}`, cell: (endpoint) => seen(endpoint, node) })),
  ], endpoints, { key: (endpoint) => endpoint.name, matrix: true, empty: 'No endpoints yet. Add one under Connections.' }))
}

function seen(endpoint, node) {
  if (endpoint.nodes?.includes(node.id) === false) return h('span', { class: 'quiet' }, 'does not open it')
  const observation = endpoint.observedBy?.find((each) => each.node === node.id)
  if (!observation || node.state !== 'alive') return h('span', { class: 'quiet' }, 'unknown')
  if (observation.callError) return mark('calls fail', 'bad')
  return observation.state === 'in service'
    ? mark(observation.latencyMicroseconds === undefined ? 'reachable' : latency(observation.latencyMicroseconds), 'good')
    : h('span', { title: observation.error }, (observation.state === endpoint.state ? shortMark : mark)(observation.state))
}

function replicas() {
  const { endpoints, masterKeys } = state.status
  const newest = masterKeys.filter((key) => key.state !== 'failed' && !key.factoryKey).slice(-keysShown).reverse()
  const show = newest.length > keysWithWords ? shortMark : mark
  const rows = newest.length > 0 ? endpoints.filter((endpoint) => endpoint.state !== 'removed') : []
  return panel('Replicas of master keys', h('a', { href: '#/master-keys' }, 'Master keys'),
    table('Replicas of master keys', [
      { title: 'Endpoint', cell: (endpoint) => h('strong', {}, endpoint.name) },
      ...newest.map((key) => ({
        title: key.label.replace(/^CMS MK /, '') + (key.active ? ' *' : ''), cell: (endpoint) => replica(key, endpoint, show),
      })),
    ], rows, { key: (endpoint) => endpoint.name, matrix: true, empty: 'No master keys yet.' }))
}

function replica(key, endpoint, show) {
  const found = key.replicas.find((each) => each.endpoint === endpoint.name)
  if (found && isUnknown(found)) return show('unknown', 'none')
  if (found?.verified) return isAvailable(found) ? show('verified') : show('unavailable', 'bad')
  return found ? h('span', { title: found.error }, show('not verified', 'warn')) : show('none', 'none')
}
