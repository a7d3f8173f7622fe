// Options – Operators: the key stores. One is active, marked `*`; adding one copies all master keys into it, and then
// they change places in one step.

import { h } from './dom.js'
import { several } from './format.js'
import { choice, explained, field, mark, panel, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { state } from './state.js'

const kinds = { hsm: 'Service key store (HSM)', software: 'Service key store' }

export const operators = {
  title: 'Operators',
  tools: () => h('button', { class: 'main', onclick: add, disabled: !may('custodian') }, 'Add service key store'),
  draw: () => [
    h('p', { class: 'lead' }, 'An operator service key store holds the master keys. '
      + 'New master keys are created in the active key store, marked *.'),
    panel('Key stores', null, table('Key stores', [
      { title: 'Store name', kind: 'wide', cell: (store) => h('strong', {}, store.name, store.active && ' *') },
      { title: 'Type', cell: (store) => kinds[store.kind ?? 'hsm'] ?? store.kind },
      { title: 'State', kind: 'wide', cell: (store) => explained(mark(store.state ?? (store.active ? 'active' : 'inactive')), lacking(store)) },
      { title: 'Master keys', kind: 'end', cell: (store) => store.masterKeys },
      { title: 'Minimum replicas', kind: 'end', cell: (store) => store.kind === 'software' ? '–' : store.minimumReplicas },
      { title: 'Actions', kind: 'actions', cell: actions },
    ], state.status.keyStores, {
      key: (store) => store.name, empty: 'No key stores yet. Add one before generating a master key.',
    })),
  ],
}

function lacking(store) {
  if (!store.missingCount) return null
  const [first] = store.missing ?? []
  return `${several(store.missingCount, 'copy', 'copies')} pending`
    + (first ? `: ${first.label}${first.endpoint ? ` on ${first.endpoint}` : ''}${first.reason ? ` (${first.reason})` : ''}` : '')
}

function actions(store) {
  if (store.active) return h('span', { class: 'quiet' }, 'in use')
  return [
    rowButton('Activate', store.name, () => activate(store), { roles: ['custodian'] }),
    rowButton('Remove', store.name, () => remove(store), { kind: 'danger', roles: ['custodian'] }),
  ]
}

/** How far the copies are, from the newest status. */
function copying(name) {
  const store = state.status.keyStores.find((each) => each.name === name)
  const keys = state.status.masterKeys.filter((key) => key.state === 'active').length
  if (!store) return 'Creating the key store…'
  return store.missingCount
    ? `Copying ${several(keys, 'master key')}: ${several(store.missingCount, 'copy', 'copies')} remaining.`
    : `${several(keys, 'master key')} copied; activating the key store…`
}

/** The seed's sentence. */
function changedPlaces(store) {
  const name = store?.name ?? ''
  const before = store?.replaced ? ` The service key store: ${store.replaced} has been deactivated.` : ''
  return store?.active === false
    ? `The service key store ${name} has been created.`
    : `The new service key store ${name} has been successfully created and activated.${before}`
}

function add() {
  requestDialog({
    title: 'Add service key store', path: '/v1/key-stores', answer: 'Add', done: changedPlaces,
    content: [
      field('Store name', 'name', { required: true, maxlength: 64, placeholder: 'HSM Keystore' }),
      h('fieldset', { key: 'kind' }, h('legend', {}, 'Key storage'),
        choice('radio', 'kind', 'hsm', 'On the HSMs of this cluster', { checked: true }),
        choice('radio', 'kind', 'software', 'Sealed in the cluster’s catalog, without an HSM')),
      field('Minimum replicas', 'minimumReplicas', {
        type: 'number', min: 1, max: 32, hint: 'The number of HSMs that must hold a master key before it is used. Default: the value in node.yaml.',
      }),
      h('p', { class: 'quiet' }, 'All master keys are copied to it first. It then replaces the active key store.'),
    ],
    body: ({ name, kind, minimumReplicas }) => ({
      name, kind, ...(kind === 'hsm' && minimumReplicas && { minimumReplicas: Number(minimumReplicas) }),
    }),
    follow: (asked) => copying(asked.body.name),
  })
}

function activate(store) {
  requestDialog({
    title: `Activate ${store.name}`, path: '/v1/key-stores/activate', answer: 'Activate', body: () => ({ name: store.name }),
    content: h('p', {}, 'Missing master keys are copied to it first. It then replaces the active key store.'),
    done: (answer) => `The service key store ${store.name} has been activated.`
      + (answer?.replaced ? ` The service key store: ${answer.replaced} has been deactivated.` : ''),
    follow: () => copying(store.name),
  })
}

function remove(store) {
  requestDialog({
    title: `Remove ${store.name}`, path: '/v1/key-stores/remove', answer: 'Remove', kind: 'danger', body: () => ({ name: store.name }),
    content: h('p', {}, 'The key store is removed, unless it holds the only copy of a master key.'),
    done: () => `The service key store ${store.name} has been removed.`,
  })
}
