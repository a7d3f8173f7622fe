// Cluster – Nodes: which take part, who leads, and how that is changed while the cluster runs.

import { h } from './dom.js'
import { count, several } from './format.js'
import { explained, field, mark, panel, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { state } from './state.js'

/** What gossip says of a node, in the words and marks of this console. */
export function nodeState(node) {
  if (node.membership === 'removed') return mark('removed', 'none')
  // A node that nobody hears may still be running.
  return ['suspect', 'dead'].includes(node.state) ? mark('not responding', 'bad') : mark(node.state)
}

/** How much of the log a node lacks; only the leader knows. */
export function behind(node) {
  const { commitIndex } = state.status
  if (node.matchIndex === undefined) return '–'
  return node.matchIndex >= commitIndex ? 'up to date' : `${several(commitIndex - node.matchIndex, 'entry', 'entries')} behind`
}

export const nodes = {
  title: 'Nodes',
  tools: () => h('button', { class: 'main', onclick: add, disabled: !may('administrator') }, 'Add node'),
  draw: () => panel('Members', h('span', { class: 'quiet' }, `commit index ${count(state.status.commitIndex)}`), table('Members', [
    { title: 'Node', cell: (node) => node.site ? explained(h('strong', {}, node.id), `site ${node.site}`) : h('strong', {}, node.id) },
    { title: 'State', cell: nodeState },
    { title: 'Role', cell: (node) => node.role === 'leader' ? h('strong', {}, 'leader') : node.role },
    { title: 'Membership', cell: (node) => `${node.membership ?? '–'}${node.witness ? ' (witness)' : ''}` },
    { title: 'Log', cell: behind },
    { title: 'Addresses', kind: 'wide', cell: (node) => explained(h('code', {}, node.api ?? '–'), 'links ', h('code', {}, node.address)) },
    { title: 'Actions', kind: 'actions', cell: actions },
  ], state.status.nodes, { key: (node) => node.id })),
}

function actions(node) {
  const button = (text, onclick, kind) => rowButton(text, `node ${node.id}`, onclick, { kind, roles: ['administrator'] })
  return [
    node.membership === 'voter' && node.role !== 'leader' && node.state === 'alive' && button('Make leader', () => lead(node)),
    node.membership === 'learner' && button('Promote', () => promote(node)),
    (node.membership === 'voter' || node.membership === 'learner') && button('Remove', () => remove(node), 'danger'),
  ]
}

function lead(node) {
  requestDialog({
    title: `Transfer leadership to node ${node.id}`, path: '/v1/nodes/transfer-leadership', answer: 'Transfer', body: () => ({ to: node.id }),
    content: h('p', {}, 'Leadership is transferred when this node has caught up. Requests in progress continue.'),
    done: () => `Node ${node.id} is the leader.`,
  })
}

function promote(node) {
  requestDialog({
    title: `Promote node ${node.id}`, path: `/v1/nodes/${node.id}/promote`, answer: 'Promote',
    content: h('p', {}, 'The node becomes a voter and counts towards the quorum. It must be up to date.'),
    done: () => `Node ${node.id} is now a voter.`,
  })
}

function remove(node) {
  requestDialog({
    title: `Remove node ${node.id}`, path: `/v1/nodes/${node.id}/remove`, answer: 'Remove', kind: 'danger',
    content: h('p', {}, 'The node leaves the cluster, and its number cannot be reused. The remaining nodes must have a quorum.'),
    done: () => `Node ${node.id} has been removed. Stop it and remove it from the client configurations.`,
  })
}

function add() {
  requestDialog({
    title: 'Add node', path: '/v1/nodes', answer: 'Add',
    content: [
      field('Number', 'id', { type: 'number', min: 1, required: true, hint: 'Must not have been used before.' }),
      field('Peer address', 'address', { required: true, placeholder: '10.0.0.4:7100' }),
      field('API address', 'api', { required: true, type: 'url', placeholder: 'https://10.0.0.4:7200' }),
      h('p', { class: 'quiet' }, 'The node replicates the log but does not vote until it is promoted. '
        + 'Set `join: true` in its configuration.'),
    ],
    body: ({ id, address, api }) => ({ id: Number(id), address, api }),
    done: () => 'The node was added as a learner. Start it, and promote it when it is up to date.',
  })
}
