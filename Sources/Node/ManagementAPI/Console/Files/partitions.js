// Clients – Partitions: partitions with their quotas, and the users that applications log in as.

import { read } from './cluster.js'
import { h } from './dom.js'
import { count } from './format.js'
import { paged } from './pages.js'
import { choice, field, panel, refusal, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { addUser, userTable } from './users.js'

const roles = ['administrator']
const list = paged(async () => {
  const [all, users] = await Promise.all([read('/v1/partitions'), may('administrator', 'auditor') && read('/v1/users')])
  return { all, users }
})

export const partitions = {
  title: 'Partitions',
  roles: ['administrator', 'custodian', 'auditor'],
  enter: list.first,
  refresh: list.refresh,
  tools: () => [
    h('button', { onclick: add, disabled: !may(...roles) }, 'Add partition'), ' ',
    h('button', { onclick: () => addUser(() => list.answer.all), disabled: !may(...roles) || !list.answer }, 'Add user'),
  ],
  draw: () => [
    h('p', { class: 'lead' }, 'An application needs a partition and a user. On another machine, it also needs a client certificate.'),
    refusal(list.problem),
    list.answer && panel('Partitions', null, partitionTable()),
    list.answer?.users && panel('Application users', null, userTable(list.answer.users, list.answer.all)),
  ],
}

function partitionTable() {
  return table('Partitions', [
    { title: 'Name', cell: (one) => h('strong', {}, one.name) },
    { title: 'Slot', cell: (one) => String(one.slot) },
    { title: 'Token label', cell: (one) => one.tokenLabel },
    { title: 'Application keys', cell: (one) => count(one.keys) + (one.quota === undefined ? '' : ` of ${count(one.quota)}`) },
    { title: 'Users', kind: 'wide', cell: (one) => one.users.join(', ') || '–' },
    { title: 'Export', cell: (one) => one.allowExport ? 'allowed' : 'not allowed' },
    { title: 'Actions', kind: 'actions', cell: (one) => [
      rowButton('Change', `partition ${one.name}`, () => change(one), { roles }),
      one.name !== 'default' && rowButton('Remove', `partition ${one.name}`, () => remove(one), { kind: 'danger', roles }),
    ] },
  ], list.answer.all, { key: (one) => one.slot })
}

/** @param {{ quota?: number, allowExport: boolean }} current */
function settings(current) {
  return {
    fields: [
      field('Quota', 'quota', {
        type: 'number', min: 0, required: current.quota !== undefined, value: current.quota, hint: 'The maximum number of keys.',
      }),
      choice('checkbox', 'allowExport', 'yes', 'Allow the export of extractable keys', { checked: current.allowExport }),
    ],
    // Stating the export setting can require an approval, so it is sent only when it changes.
    body: ({ name, quota, allowExport }) => ({
      name, quota: quota && Number(quota), allowExport: Boolean(allowExport) === current.allowExport ? undefined : Boolean(allowExport),
    }),
  }
}

function add() {
  const { fields, body } = settings({ quota: 1_000, allowExport: false })
  requestDialog({
    title: 'Add partition', path: '/v1/partitions', answer: 'Add', body,
    content: [field('Name', 'name', { required: true, maxlength: 32, hint: 'Applications see it as the token label.' }), fields],
    done: (one) => `Partition ${one.name} is slot ${one.slot}. Add a user for it next.`,
  })
}

/** @param {object} one A PartitionInfo of the API. */
function change(one) {
  const { fields, body } = settings(one)
  requestDialog({
    title: `Change partition ${one.name}`, path: `/v1/partitions/${encodeURIComponent(one.name)}/change`, answer: 'Save',
    content: fields, body, done: () => `Partition ${one.name} has been changed.`,
  })
}

/** @param {object} one A PartitionInfo of the API. */
function remove(one) {
  requestDialog({
    title: `Remove partition ${one.name}`, path: `/v1/partitions/${encodeURIComponent(one.name)}/remove`, answer: 'Remove', kind: 'danger',
    content: h('p', {}, 'Only a partition without keys, objects and users can be removed.'),
    done: () => `Partition ${one.name} has been removed.`,
  })
}
