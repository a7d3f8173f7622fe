// Options – Connections: the endpoints, whether every node reaches them, and what an operator may do with one.

import { addConnection } from './add-connection.js'
import { checkConnection } from './check-connection.js'
import { h } from './dom.js'
import { choice, explained, mark, notice, panel, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { state } from './state.js'

const checkers = ['administrator', 'custodian', 'auditor']

export const connections = {
  title: 'Connections',
  tools: () => h('button', { class: 'main', onclick: addConnection, disabled: !may('administrator') }, 'Add connection'),
  draw: () => [
    h('p', { class: 'lead' }, 'Each connection links its nodes to one HSM token (an endpoint). '
      + 'A check runs on all nodes and verifies that the token has every master key.'),
    panel('Hardware security modules', null, table('Hardware security modules', [
      { title: 'Endpoint', cell: (endpoint) => h('strong', {}, endpoint.name) },
      { title: 'State', kind: 'wide reason', cell: (endpoint) => explained(mark(endpoint.state), endpoint.error) },
      { title: 'Token', kind: 'wide', cell: (endpoint) => endpoint.tokenLabel
        ? explained(endpoint.tokenLabel, 'serial number ', h('code', {}, endpoint.serialNumber)) : '–' },
      { title: 'Profile', cell: (endpoint) => endpoint.profile ? explained(endpoint.profile, endpoint.abilities) : '–' },
      { title: 'Nodes', cell: (endpoint) => explained(endpoint.nodes?.join(', ') || '–', endpoint.site && `site ${endpoint.site}`) },
      { title: 'Source', cell: (endpoint) => endpoint.addedAtRunTime ? 'added at run time' : 'node.yaml' },
      { title: 'Actions', kind: 'actions', cell: actions },
    ], state.status.endpoints, { key: (endpoint) => endpoint.name, empty: 'No connections yet. Add the first one.' })),
  ],
}

function actions(endpoint) {
  const isRemoved = endpoint.state === 'removed'
  const button = (text, onclick, kind) => rowButton(text, endpoint.name, onclick, { kind, roles: ['administrator'] })
  return [
    !isRemoved && rowButton('Check connection', endpoint.name, () => checkConnection(endpoint.name), { roles: checkers }),
    endpoint.state === 'credential error' && button('Try PIN again', () => tryPIN(endpoint)),
    isRemoved || ['drained', 'faulty'].includes(endpoint.state) ? button('Enable', () => enable(endpoint)) : button('Drain', () => drain(endpoint)),
    !isRemoved && button('Remove', () => remove(endpoint), 'danger'),
  ]
}

const path = (endpoint, verb) => `/v1/endpoints/${encodeURIComponent(endpoint.name)}/${verb}`

function enable(endpoint) {
  requestDialog({
    title: `Enable ${endpoint.name}`, path: path(endpoint, 'enable'), answer: 'Enable',
    content: h('p', {}, 'The endpoint is checked, receives any missing master keys and returns to service.'),
    done: () => `${endpoint.name} is enabled.`,
  })
}

function drain(endpoint) {
  requestDialog({
    title: `Drain ${endpoint.name}`, path: path(endpoint, 'drain'), answer: 'Drain',
    content: h('p', {}, 'The endpoint receives no requests or new keys. Its replicas are kept and still count.'),
    done: () => `${endpoint.name} is drained.`,
  })
}

function tryPIN(endpoint) {
  requestDialog({
    title: `Retry the login to ${endpoint.name}`, path: path(endpoint, 'retry-login'), answer: 'Try once',
    content: h('p', {}, 'The token rejected the PIN. Correct the PIN file or credential first: '
      + 'repeated failures lock the token, so only one attempt is made.'),
    done: () => 'Retrying the login.',
  })
}

function remove(endpoint) {
  requestDialog({
    title: `Remove ${endpoint.name}`, path: path(endpoint, 'remove'), answer: 'Remove', kind: 'danger',
    content: [
      h('p', {}, 'The endpoint is removed from the cluster. Keys on its token are not deleted.'),
      endpoint.removalWarning && notice('warn', endpoint.removalWarning),
      choice('checkbox', 'force', 'yes', 'Remove even if master keys fall below their minimum number of replicas'),
    ],
    body: (form) => ({ force: form.force === 'yes' }), done: () => `${endpoint.name} is removed.`,
  })
}

