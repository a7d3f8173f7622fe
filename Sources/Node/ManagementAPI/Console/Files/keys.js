// Repository – Keys: the partitions and the inventory of their keys.

import { read, withParameters } from './cluster.js'
import { closing, open } from './dialog.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { types } from './key-types.js'
import { paged, turning } from './pages.js'
import { explained, field, mark, notice, panel, refusal, rowButton, table, values } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { isAvailable, remembered } from './state.js'

const filter = remembered(() => ({ partition: undefined, label: undefined }))

const list = paged(async (after) => {
  const [partitions, page] = await Promise.all([
    read('/v1/partitions'), read(withParameters('/v1/keys', { ...filter, after, limit: 50 })),
  ])
  return { ...page, partitions }
})

export const keys = {
  title: 'Keys',
  roles: ['administrator', 'custodian', 'auditor'],
  enter: list.first,
  refresh: list.refresh,
  tools: () => h('button', { class: 'main', onclick: generate, disabled: !may('custodian') || !list.answer }, 'Generate key'),
  draw: () => [
    refusal(list.problem),
    list.answer && panel('Partitions', null, partitionTable()),
    list.answer && panel('Key inventory', turning(list, 'keys'), filters(), keyTable()),
    !list.answer && !list.problem && h('p', { class: 'empty' }, 'Loading…'),
  ],
}

/** @returns {string[][]} The value and text of one option for each partition. */
function partitionOptions() {
  return list.answer.partitions.map(({ name }) => [name, name])
}

function partitionTable() {
  return table('Partitions', [
    { title: 'Slot', cell: (one) => String(one.slot) },
    { title: 'Name', cell: (one) => one.name },
    { title: 'Token label', cell: (one) => one.tokenLabel },
    { title: 'Application keys', cell: (one) => count(one.keys) + (one.quota === undefined ? '' : ` of ${count(one.quota)}`) },
    { title: 'Users', kind: 'wide', cell: (one) => one.users.join(', ') || '–' },
    { title: 'Export', cell: (one) => one.allowExport ? 'allowed' : 'not allowed' },
  ], list.answer.partitions, { key: (one) => one.slot })
}

function filters() {
  const onsubmit = (event) => {
    event.preventDefault()
    const { partition, label } = values(event.target)
    Object.assign(filter, { partition, label })
    list.first()
  }
  return h('form', { class: 'filters', role: 'search', 'aria-label': 'Keys', key: 'filters', onsubmit },
    field('In partition', 'partition', {
      id: 'filter-partition', control: 'select', value: filter.partition ?? '', options: [['', 'All'], ...partitionOptions()],
    }),
    field('Exact label', 'label', { id: 'filter-label', value: filter.label ?? '' }),
    h('button', {}, 'Search'))
}

function keyTable() {
  return table('Keys', [
    { title: 'Label', kind: 'wide', cell: (key) => explained(h('strong', {}, key.label || '–'), `ID ${key.id}`) },
    { title: 'Partition', cell: (key) => key.partition },
    { title: 'Type and uses', kind: 'wide', cell: (key) => explained(key.type, key.uses.join(', ')) },
    { title: 'Creator', kind: 'wide', cell: (key) => key.creator ?? '–' },
    { title: 'Replicas', cell: (key) => key.singleReplica
      ? mark('single replica', 'warn') : count(key.replicas.filter(isAvailable).length) },
    { title: 'Last use', cell: (key) => key.lastUsedAt ? time(key.lastUsedAt) : '–' },
    { title: 'Actions', cell: (key) => [
      rowButton('Details', key.label, () => details(key)), ' ',
      key.kind !== 'master-key' && rowButton('Destroy', key.label, () => destroy(key), { kind: 'danger', roles: ['custodian'] }),
    ] },
  ], list.answer.keys, { key: (key) => key.id, empty: 'No keys.' })
}

/** @param {object} key An InventoryItem of the API. */
function details(key) {
  open((dialog) => ({
    title: `Key ${key.label}`,
    content: [
      h('p', {}, 'Created ', time(key.createdAt), `. ${key.exportable ? 'Exportable' : 'Not exportable'}. CKA_ID: `,
        h('code', {}, key.ckaID ?? 'none')),
      h('p', {}, 'Replicas: ', key.replicas.map((one) => [mark(one.endpoint, isAvailable(one) ? 'good' : 'warn'), ' '])),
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

/** @param {object} key An InventoryItem of the API. */
function destroy(key) {
  requestDialog({
    title: `Destroy ${key.label}`, path: `/v1/keys/${key.id}/destroy`, answer: 'Destroy', kind: 'danger',
    content: () => notice('warn', `Applications in partition ${key.partition} lose key ${key.id} at once.`),
    done: () => `Destroyed ${key.label}.`,
  })
}
