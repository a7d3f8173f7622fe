// The table and the dialogs of application users.

import { change } from './cluster.js'
import { h } from './dom.js'
import { time } from './format.js'
import { explained, field, mark, notice, rowButton, secret, table } from './parts.js'
import { requestDialog } from './request-dialog.js'

const roles = ['administrator']
const userRoles = [['user', 'user: manages and uses keys'], ['use-only', 'use-only: uses keys'], ['observer', 'observer: reads and verifies']]
const path = (user, action) => `/v1/users/${encodeURIComponent(user.name)}/${action}`

/**
 * @param {object[]} users ApplicationUserInfo of the API.
 * @param {object[]} partitions PartitionInfo of the API.
 */
export function userTable(users, partitions) {
  return table('Application users', [
    { title: 'User', cell: (user) => explained(h('strong', {}, user.name), user.source !== 'catalog' && `defined in ${user.source}`) },
    { title: 'Partition', cell: (user) => user.partition },
    { title: 'Role', cell: (user) => user.role },
    { title: 'Client', kind: 'wide', cell: (user) => [user.certificate, user.localAccount].filter(Boolean).join(' or ') || 'any' },
    { title: 'State', kind: 'wide', cell: (user) => explained(mark(user.state, user.state === 'enabled' ? 'good' : 'warn'),
      user.oldPasswordExpiresAt && ['old password valid until ', time(user.oldPasswordExpiresAt)]) },
    { title: 'Actions', kind: 'actions', cell: (user) => user.state !== 'removed' && [
      user.source === 'catalog' && rowButton('Change', `user ${user.name}`, () => changeUser(user, partitions), { roles }),
      user.source === 'catalog' && rowButton('Set password', user.name, () => setPassword(user), { roles }),
      user.state === 'enabled' ? action(user, 'Disable', 'Its sessions end at once.') : action(user, 'Enable', 'It can log in again.'),
      action(user, 'Remove', 'Its sessions end at once. Its keys stay in the partition.'),
    ] },
  ], users, { key: (user) => user.name, empty: 'No users. Add one to the default partition before you add a partition.' })
}

function action(user, verb, effect) {
  const kind = verb === 'Enable' ? 'main' : 'danger'
  return rowButton(verb, `user ${user.name}`, () => requestDialog({
    title: `${verb} user ${user.name} of partition ${user.partition}`, path: path(user, verb.toLowerCase()), answer: verb, kind,
    content: h('p', {}, effect), done: () => `User ${user.name} has been ${verb.toLowerCase()}d.`,
  }), { roles })
}

function fields(partitions, user = {}) {
  return [
    field('Partition', 'partition', { control: 'select', value: user.partition, options: partitions.map(({ name }) => [name, name]) }),
    field('Role', 'role', { control: 'select', value: user.role, options: userRoles }),
    field('Client certificate', 'certificate', { value: user.certificate, hint: 'Optional. Only the client of this name may log in as the user.' }),
  ]
}

/** A dialog that sends a hash of the password. It generates one if none is entered, and shows that once. */
function passwordDialog({ content, body, ...dialog }) {
  let generated = null
  requestDialog({
    ...dialog,
    isSecret: true,
    content: () => [content(), field('Password', 'password', {
      type: 'password', minlength: 12, autocomplete: 'new-password', hint: 'At least 12 characters. Leave it empty to generate one.',
      pattern: '\\S(.*\\S)?', title: 'No space at the beginning or the end.',
    })],
    body: async ({ password, ...form }) => {
      generated = password ? null : crypto.randomUUID().replaceAll('-', '')
      return { ...body(form), ...await change('/v1/password-hashes', { password: password ?? generated }) }
    },
    done: (user) => [`The application logs in to partition ${user.partition} with the PIN `,
      generated ? [secret('new-pin', `${user.name}:${generated}`), ' It is shown once.'] : `${user.name}:PASSWORD.`],
  })
}

/** @param {() => object[]} partitions The current PartitionInfo of the API. */
export function addUser(partitions) {
  passwordDialog({
    title: 'Add application user', path: '/v1/users', answer: 'Add', body: (form) => form,
    content: () => [
      partitions().every((one) => one.users.length === 0) && notice('warn', 'Once a user exists, every application must log in.'),
      field('Name', 'name', { required: true, maxlength: 64 }), fields(partitions()),
    ],
  })
}

function setPassword(user) {
  passwordDialog({
    title: `Set the password of ${user.name}`, path: path(user, 'password'), answer: 'Save',
    content: () => field('Overlap in hours', 'overlap', {
      type: 'number', min: 0, required: true, value: 0, hint: 'How long the old password stays valid. With 0, its sessions end at once.',
    }),
    body: ({ overlap }) => ({ overlapSeconds: overlap * 3_600 }),
  })
}

function changeUser(user, partitions) {
  requestDialog({
    title: `Change user ${user.name}`, path: path(user, 'change'), answer: 'Save', content: fields(partitions, user),
    body: (form) => Object.fromEntries(Object.entries({ certificate: '', ...form }).filter(([name, value]) => value !== (user[name] ?? ''))),
    done: () => `User ${user.name} has been changed.`,
  })
}
