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
  return node.state === 'suspect' ? mark('not answering', 'bad') : mark(node.state)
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
    node.membership === 'voter' && node.role !== 'leader' && node.state === 'alive' && button('Let it lead', () => lead(node)),
    node.membership === 'learner' && button('Promote', () => promote(node)),
    (node.membership === 'voter' || node.membership === 'learner') && button('Remove', () => remove(node), 'danger'),
  ]
}

function lead(node) {
  requestDialog({
    title: `Let node ${node.id} lead`, path: '/v1/nodes/transfer-leadership', answer: 'Hand over', body: () => ({ to: node.id }),
    content: h('p', {}, 'The leader hands over as soon as this node has the whole log. Requests that are under way go on.'),
    done: () => `Node ${node.id} leads.`,
  })
}

function promote(node) {
  requestDialog({
    title: `Promote node ${node.id}`, path: `/v1/nodes/${node.id}/promote`, answer: 'Promote',
    content: h('p', {}, 'It votes from then on, and counts for the quorum. It has to be up to date.'),
    done: () => `Node ${node.id} votes.`,
  })
}

function remove(node) {
  requestDialog({
    title: `Remove node ${node.id}`, path: `/v1/nodes/${node.id}/remove`, answer: 'Remove', kind: 'danger',
    content: h('p', {}, 'It takes no further part, and its number is not used again. The others have to be a majority by themselves.'),
    done: () => `Node ${node.id} has been removed. Stop it, and take it out of the clients’ configurations.`,
  })
}

function add() {
  requestDialog({
    title: 'Add node', path: '/v1/nodes', answer: 'Add',
    content: [
      field('Number', 'id', { type: 'number', min: 1, required: true, hint: 'One that no node has had.' }),
      field('Address for other nodes', 'address', { required: true, placeholder: '10.0.0.4:7100' }),
      field('Address of its API', 'api', { required: true, type: 'url', placeholder: 'https://10.0.0.4:7200' }),
      h('p', { class: 'quiet' }, 'It receives everything and does not vote until it is promoted. '
        + 'Its own file says `join: true`.'),
    ],
    body: ({ id, address, api }) => ({ id: Number(id), address, api }),
    done: () => 'The node takes part as a learner. Start it, and promote it when it is up to date.',
  })
}
