// Draws sites, nodes and HSMs, the links between the nodes, and the route from each node to each HSM that it opens.

import { isOld } from './bar.js'
import { h } from './dom.js'
import { panel } from './parts.js'
import { state } from './state.js'

const size = { column: 170, box: 136, boxHeight: 42, nodes: 84, endpoints: 216, height: 272, margin: 8 }
const words = { good: 'working', bad: 'down', none: 'unknown' }

export function topology() {
  const nodes = state.status.nodes.filter((node) => node.membership !== 'removed')
  const endpoints = state.status.endpoints.filter((endpoint) => endpoint.state !== 'removed')
  const { sites, centres, width } = layout(nodes, endpoints)
  const lines = [
    ...nodes.flatMap((node, index) => nodes.slice(index + 1).map((peer) => link(node, peer, centres))),
    ...endpoints.flatMap((endpoint) => nodes.filter((node) => endpoint.nodes?.includes(node.id))
      .map((node) => route(node, endpoint, centres))),
  ].map((line) => isOld() ? { ...line, kind: 'none' } : line)
  const text = (line) => `${line.name}: ${words[line.kind]}`
  const broken = lines.filter((line) => line.kind !== 'good')
  return panel('Topology', h('span', { class: 'quiet' }, 'solid: working, dashed: down, dotted: unknown'),
    h('div', { class: 'scroll', tabindex: 0, role: 'group', 'aria-label': 'Topology drawing' },
      h('svg', {
        class: 'topology', width, height: size.height, role: 'img',
        'aria-label': broken.map(text).join('; ') || 'All links and routes work',
      },
      sites.filter((site) => site.name).map((site) => [
        h('rect', { class: 'site', x: site.left, y: 1, width: site.width, height: size.height - 2, rx: 8 }),
        h('text', { class: 'site-name', x: site.left + size.margin, y: 18 }, `Site ${site.name}`),
      ]),
      lines.map((line) => h('path', { class: line.kind, d: line.path }, h('title', {}, text(line)))),
      nodes.map((node) => nodeBox(node, centres.get(node))),
      endpoints.map((endpoint) => box(centres.get(endpoint), size.endpoints, endpoint.name, endpoint.state, kindOf(endpoint.state))))))
}

/** Sites stand side by side, each with a row of nodes above a row of HSMs. */
function layout(nodes, endpoints) {
  const centres = new Map()
  let width = size.margin
  const sites = [...new Set([...nodes, ...endpoints].map((each) => each.site))].map((name) => {
    const rows = [nodes, endpoints].map((row) => row.filter((each) => each.site === name))
    const site = { name, left: width, width: size.column * Math.max(...rows.map((row) => row.length)) }
    for (const row of rows) row.forEach((each, index) => centres.set(each, site.left + site.width * (index + 0.5) / row.length))
    width += site.width + size.margin
    return site
  })
  return { sites, centres, width }
}

/** @param {string | undefined} word The state of an endpoint or a route. */
function kindOf(word) {
  if (word === 'in service') return 'good'
  return [undefined, 'unknown', 'starting', 'drained', 'receiving keys'].includes(word) ? 'none' : 'bad'
}

function link(node, peer, centres) {
  const ends = [node.links?.includes(peer.id), peer.links?.includes(node.id)]
  const [from, to] = [centres.get(node), centres.get(peer)]
  const rise = Math.min(Math.abs(to - from) / 3, 130)
  return {
    name: `node ${node.id} to node ${peer.id}`, kind: ends.includes(false) ? 'bad' : ends.includes(true) ? 'good' : 'none',
    path: `M${from} ${size.nodes}Q${(from + to) / 2} ${size.nodes - rise} ${to} ${size.nodes}`,
  }
}

function route(node, endpoint, centres) {
  const seen = endpoint.observedBy?.find((each) => each.node === node.id)
  return {
    name: `node ${node.id} to ${endpoint.name}`, kind: seen?.callError ? 'bad' : kindOf(seen?.state),
    path: `M${centres.get(node)} ${size.nodes + size.boxHeight}L${centres.get(endpoint)} ${size.endpoints}`,
  }
}

function nodeBox(node, x) {
  const problem = node.state === 'alive' ? node.health !== 'healthy' && node.health : 'unreachable'
  return box(x, size.nodes, `Node ${node.id}`, problem || (node.witness ? 'witness' : node.role), problem ? 'bad' : 'good')
}

function box(x, y, name, word, kind) {
  return h('g', { class: isOld() ? 'none' : kind }, h('title', {}, name),
    h('rect', { x: x - size.box / 2, y, width: size.box, height: size.boxHeight, rx: 6 }),
    h('text', { class: 'name', x, y: y + 18 }, name.length > 17 ? `${name.slice(0, 16)}…` : name),
    h('text', { x, y: y + 34 }, isOld() ? 'unknown' : word))
}
