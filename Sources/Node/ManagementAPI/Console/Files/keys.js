// Repository – Keys: the keys of all partitions, with their states and replicas.

import { lastBackup } from './backups.js'
import { read, withParameters } from './cluster.js'
import { closing, open } from './dialog.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { changePolicy, keyState, policyText, stateActions } from './key-states.js'
import { types } from './key-types.js'
import { paged, turning } from './pages.js'
import { explained, field, mark, panel, refusal, rowButton, table, values } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { isAvailable, remembered, state, unknownSuffix } from './state.js'

const filter = remembered(() => ({ partition: undefined, search: undefined }))

const list = paged(async (after) => {
  const [partitions, page, { policy }] = await Promise.all([
    read('/v1/partitions'), read(withParameters('/v1/keys', { ...filter, after, limit: 50, lifecycle: true })), read('/v1/recovery'),
  ])
  return { ...page, partitions, policy }
})

export const keys = {
  title: 'Keys',
  roles: ['administrator', 'custodian', 'auditor'],
  enter: list.first,
  refresh: list.refresh,
  tools: () => [
    h('button', { onclick: () => changePolicy(list.answer.policy), disabled: !may('custodian') || !list.answer }, 'Change policy'), ' ',
    h('button', { class: 'main', onclick: generate, disabled: !may('custodian') || !list.answer }, 'Generate key'),
  ],
  draw: () => [
    h('p', { class: 'lead' }, 'Last backup: ', lastBackup(), '. ', list.answer && policyText(list.answer.policy)),
    refusal(list.problem),
    list.answer && panel('Key inventory', turning(list, 'keys'), filters(), keyTable()),
    !list.answer && !list.problem && h('p', { class: 'empty' }, 'Loading…'),
  ],
}

/** @returns {string[][]} The value and text of one option for each partition. */
function partitionOptions() {
  return list.answer.partitions.map(({ name }) => [name, name])
}

function filters() {
  const onsubmit = (event) => {
    event.preventDefault()
    const { partition, search } = values(event.target)
    Object.assign(filter, { partition, search })
    list.first()
  }
  return h('form', { class: 'filters', role: 'search', 'aria-label': 'Keys', key: 'filters', onsubmit },
    field('In partition', 'partition', {
      id: 'filter-partition', control: 'select', value: filter.partition ?? '', options: [['', 'All'], ...partitionOptions()],
    }),
    field('Label, ID or state', 'search', { type: 'search', value: filter.search ?? '' }),
    h('button', {}, 'Search'))
}

function keyTable() {
  return table('Keys', [
    { title: 'Label', kind: 'wide', cell: (key) => explained(h('strong', {}, key.label || key.lifecycle?.label), `ID ${key.id}`) },
    { title: 'Partition', cell: (key) => key.partition },
    { title: 'State', cell: (key) => key.lifecycle ? keyState(key.lifecycle) : mark(key.state) },
    { title: 'Type and uses', kind: 'wide', cell: (key) => explained(key.type, key.uses.join(', ')) },
    { title: 'Replicas', cell: replicas },
    { title: 'Last use', cell: (key) => key.lastUsedAt ? time(key.lastUsedAt) : '–' },
    { title: 'Actions', kind: 'actions', cell: (key) => [
      rowButton('Details', `${key.label} in partition ${key.partition}`, () => details(key)),
      key.lifecycle && stateActions(key.lifecycle, list.answer.policy),
    ] },
  ], list.answer.keys, { key: (key) => key.lifecycle?.id ?? key.id, empty: 'No keys.' })
}

/** @param {object} key An InventoryItem of the API. */
function replicas(key) {
  if (key.replicas.length === 0) return 'on no HSM'
  const available = key.replicas.filter(isAvailable).length
  const wanted = key.singleReplica ? 1 : state.status.endpoints.filter((endpoint) => endpoint.state !== 'removed').length
  const kind = available === 0 ? 'bad' : available < Math.max(2, wanted) ? 'warn' : 'good'
  return explained(mark(`${available} of ${wanted} available${unknownSuffix(key.replicas)}`, kind), key.singleReplica && 'single replica')
}

/** @param {object} key An InventoryItem of the API. */
function details(key) {
  open((dialog) => ({
    title: `Key ${key.label} in partition ${key.partition}`,
    content: [
      h('p', {}, 'Created ', time(key.createdAt), key.creator && ` by ${key.creator}`, `. ${key.exportable ? 'Exportable' : 'Not exportable'}. CKA_ID: `,
        h('code', {}, key.ckaID ?? 'none')),
      h('p', {}, 'Replicas: ', key.replicas.map((one) => [mark(one.endpoint, isAvailable(one) ? 'good' : 'warn'), ' '])),
      key.lifecycle && h('p', {}, `Sources: ${key.lifecycle.sources.join(', ') || 'none'}. `,
        `Recovery keys: ${key.lifecycle.recoveryKeys.join(', ') || 'none'}.`),
      table('Use counts', [
        { title: 'User', cell: (use) => use.user },
        { title: 'Operations (approximate)', kind: 'end', cell: (use) => count(use.count) },
        { title: 'Last use', cell: (use) => time(use.lastUsedAt) },
      ], key.useCounts, { key: (use) => use.user, empty: 'No use has been recorded.' }),
      key.publicKey && field('Public key', 'public-key', { control: 'textarea', readonly: true, rows: 9, value: key.publicKey }),
    ],
    answers: closing(dialog, 'Close'),
  }), { large: true })
}

function generate() {
  requestDialog({
    title: 'Generate key', path: '/v1/keys', answer: 'Generate',
    content: () => [
      field('Label', 'label', { required: true, maxlength: 256 }),
      field('Partition', 'partition', { control: 'select', options: partitionOptions() }),
      field('Type', 'type', { control: 'select', options: types.map((type) => [type, type]) }),
    ],
    done: (key) => `Generated ${key.label} in partition ${key.partition}.`,
  })
}
