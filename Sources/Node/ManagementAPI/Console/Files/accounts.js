// Control – Accounts: who may do what, and the tokens with which programs and people without a certificate sign in.

import { loadPolicy, shortage } from './approvals.js'
import { Problem, read } from './cluster.js'
import { h } from './dom.js'
import { time } from './format.js'
import { choice, field, notice, panel, refusal, rowButton, secret, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { list } from './requests.js'
import { may } from './session.js'
import { changed, remembered, state } from './state.js'

const known = remembered(() => ({ accounts: null, problem: null }))
const changers = ['administrator']

/** The roles, and what each may do. */
const roles = {
  administrator: 'nodes, endpoints, connections, accounts, policy',
  custodian: 'key stores and master keys',
  'front-end': 'cards, updates, diversification, signatures',
  'help-desk': 'find cards, unblock PINs, issue update tickets',
  auditor: 'the audit log and read access to everything',
}

async function load() {
  loadPolicy()
  try {
    Object.assign(known, { accounts: list(await read('/v1/accounts'), 'accounts') ?? [], problem: null })
  } catch (problem) {
    known.problem = problem
  }
  changed()
}

export const accounts = {
  title: 'Accounts',
  roles: ['administrator', 'auditor'],
  enter: load,
  refresh: load,
  tools: () => h('button', { class: 'main', onclick: add, disabled: !may(...changers) || !known.accounts }, 'Add account'),
  draw: () => {
    if (known.problem instanceof Problem && known.problem.status === 404) {
      return notice('warn', 'This node does not support accounts. Upgrade all nodes to use them.')
    }
    return [
      refusal(known.problem),
      panel('Accounts', null, known.accounts ? table('Accounts', [
        { title: 'Name', kind: 'wide', cell: (account) => [
          h('strong', {}, account.name), account.name === state.me.name && h('span', { class: 'quiet' }, ' you')] },
        { title: 'Roles', kind: 'wide', cell: (account) => account.roles.join(', ') + (account.suspendedBy ? ` (suspended by ${account.suspendedBy})` : '') },
        { title: 'Created', cell: (account) => account.createdAt ? time(account.createdAt) : '–' },
        { title: 'Certificate key', kind: 'wide', cell: keys },
        { title: 'Tokens', kind: 'wide', cell: tokens },
        { title: 'Actions', kind: 'actions', cell: actions },
      ], known.accounts, {
        key: (account) => account.name, empty: 'No accounts yet. The bootstrap clients in node.yaml have all roles.',
      })
        : h('p', { class: 'empty' }, 'Loading…')),
    ]
  },
}

const path = (account, verb) => `/v1/accounts/${encodeURIComponent(account.name)}/${verb}`

function keys(account) {
  if (!account.keys) return 'not bound'
  if (!account.keys.length) return 'tokens only'
  return account.keys.map((key) => h('div', { key }, h('code', { title: key }, `${key.slice(0, 16)}…`)))
}

function tokens(account) {
  if (!account.tokens?.length) return '–'
  return account.tokens.map((token) => h('div', { key: token.id }, token.comment || h('code', {}, token.id),
    token.expiresAt && h('span', { class: 'quiet' }, ' until ', time(token.expiresAt)), ' ',
    rowButton('Revoke', `the token ${token.comment || token.id}`, () => revoke(account, token), { kind: 'plain danger', roles: changers })))
}

function actions(account) {
  return [
    rowButton('New token', account.name, () => issue(account), { roles: changers }),
    rowButton('Change roles', account.name, () => change(account), { roles: changers }),
    rowButton(account.suspendedBy ? 'Resume' : 'Suspend', account.name, () => suspend(account), { roles: changers }),
    rowButton('Remove', account.name, () => remove(account), { kind: 'danger', roles: changers }),
  ]
}

function roleChoices(account) {
  return h('fieldset', { key: 'roles' }, h('legend', {}, 'Roles'), Object.entries(roles).map(([role, text]) =>
    choice('checkbox', role, 'yes', [h('strong', {}, role), ` – ${text}`], { checked: account?.roles.includes(role) ?? false })))
}

const chosenRoles = (form) => Object.keys(roles).filter((role) => form[role])

function saying(text) {
  return (answer) => {
    load()
    return typeof text === 'function' ? text(answer) : text
  }
}

function add() {
  requestDialog({
    title: 'Add account', path: '/v1/accounts', answer: 'Add',
    content: [
      field('Name', 'name', { required: true, maxlength: 64, hint: 'A certificate with this name signs in as this account.' }),
      roleChoices(),
    ],
    body: (form) => ({ name: form.name, roles: chosenRoles(form) }),
    done: saying((account) => `${account?.name ?? 'The account'} has been added.`),
  })
}

function change(account) {
  requestDialog({
    title: `Roles of ${account.name}`, path: path(account, 'change'), answer: 'Change', content: [roleChoices(account), warnings(account)],
    body: (form) => ({ roles: chosenRoles(form) }), done: saying('The roles have been changed.'),
  })
}

const warnings = (account) => !account.suspendedBy && shortage(account.roles)

function suspend(account) {
  const [verb, result] = account.suspendedBy ? ['Resume', 'active again'] : ['Suspend', 'suspended']
  requestDialog({
    title: `${verb} ${account.name}`, path: path(account, verb.toLowerCase()), answer: verb, kind: 'danger',
    content: [h('p', {}, 'A suspended account cannot sign in, and its open requests and approvals are void.'), warnings(account)],
    done: saying(`${account.name} is ${result}.`),
  })
}

function remove(account) {
  requestDialog({
    title: `Remove ${account.name}`, path: path(account, 'remove'), answer: 'Remove', kind: 'danger',
    content: [h('p', {}, 'Its tokens are revoked immediately.'), warnings(account)], done: saying(`${account.name} has been removed.`),
  })
}

function revoke(account, token) {
  requestDialog({
    title: 'Revoke the token', path: path(account, `tokens/${encodeURIComponent(token.id)}/revoke`), answer: 'Revoke', kind: 'danger',
    content: h('p', {}, `Anyone using ${token.comment || token.id} is signed out immediately.`), done: saying('The token has been revoked.'),
  })
}

function issue(account) {
  requestDialog({
    title: `New token for ${account.name}`, path: path(account, 'tokens'), answer: 'Issue',
    content: [
      field('Comment', 'comment', { maxlength: 64, hint: 'Where it will be used.' }),
      field('Expires after', 'seconds', {
        control: 'select', options: [[43_200, '12 hours'], [2_592_000, '30 days'], [7_776_000, '90 days'], [31_536_000, 'a year']],
      }),
    ],
    body: ({ comment, seconds }) => ({ comment, seconds: Number(seconds) }), isSecret: true,
    done: saying((answer) => [
      'This is shown once. Store it securely: ', secret('new-token', answer?.token ?? '–'),
      answer?.expiresAt && [' It expires ', time(answer.expiresAt), '.'],
    ]),
  })
}
