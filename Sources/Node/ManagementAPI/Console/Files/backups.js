// Cluster – Backups: recovery keys, what a backup contains, who manages each HSM, and what a restore rolled back.

import { read, readFile } from './cluster.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { paged } from './pages.js'
import { field, mark, notice, panel, refusal, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { changed, remembered, state } from './state.js'

const recovery = paged(() => read('/v1/recovery'))
const transfer = remembered(() => ({ problem: null }))

export const backups = {
  title: 'Backups',
  roles: ['administrator', 'custodian', 'auditor'],
  enter: recovery.first,
  refresh: recovery.refresh,
  tools: () => [
    h('button', { onclick: enrol, disabled: !may('custodian') }, 'Add recovery key'), ' ',
    h('button', { class: 'main', onclick: takeBackup, disabled: !may('administrator') }, 'Download backup'),
  ],
  draw: () => [
    h('p', { class: 'lead' }, 'Last backup: ', lastBackup()),
    refusal(recovery.problem ?? transfer.problem), recovery.answer && panels(recovery.answer),
  ],
}

/** Each node records the backups that it has served, so a silent one may know a later one. */
export function lastBackup() {
  const { lastBackupAt, nodes } = state.status
  const isComplete = nodes.every((node) => node.links)
  if (!lastBackupAt) return isComplete ? 'none' : 'unknown'
  return [time(lastBackupAt), !isComplete && ' or later']
}

export function download(name, blob) {
  const link = Object.assign(document.createElement('a'), { href: URL.createObjectURL(blob), download: name })
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
}

async function takeBackup() {
  try {
    download(`hsmcluster-${new Date().toISOString().replace(/:|\.\d+/g, '')}.backup`, await readFile('/v1/backup'))
    transfer.problem = null
  } catch (problem) {
    transfer.problem = problem
  }
  changed()
}

function panels({ recoveryKeys, keys, excluded, tokens, rollback }) {
  return [
    panel('Recovery keys', null, table('Recovery keys', [
      { title: 'Name', cell: (key) => h('strong', {}, key.name) },
      { title: 'Fingerprint', kind: 'wide', cell: (key) => h('code', {}, key.fingerprint) },
      { title: 'Enrolled', cell: (key) => time(key.enrolledAt) },
      { title: 'Keys wrapped', cell: (key) => mark(`${count(key.keys)} of ${count(keys)}`, key.keys === keys ? 'good' : 'warn') },
      { title: 'Last verified', cell: verification },
      { title: 'Actions', kind: 'actions', cell: (key) => rowButton('Remove', key.name, () => remove(key), { kind: 'danger', roles: ['custodian'] }) },
    ], recoveryKeys, { key: (key) => key.name, empty: 'No recovery key is enrolled, so backups contain no HSM keys.' })),
    recoveryKeys.length > 0 && panel('Keys missing from backups', h('span', { class: 'quiet' }, count(excluded.length)),
      table('Keys missing from backups', [
        { title: 'Key', cell: (key) => key.label },
        { title: 'Partition', cell: (key) => key.partition ?? '–' },
        { title: 'Reason', kind: 'wide', cell: (key) => key.reason },
      ], excluded, { empty: 'A new backup contains every key.' })),
    panel('HSM ownership', null, table('HSM ownership', [
      { title: 'Endpoint', cell: (token) => h('strong', {}, token.endpoint) },
      { title: 'Condition', cell: (token) => mark(token.condition, token.condition === 'owned' ? 'good' : 'warn') },
      { title: 'Managed by', kind: 'wide', cell: (token) => token.owner ?? '–' },
      { title: 'Actions', kind: 'actions', cell: remedy },
    ], tokens, { key: (token) => token.endpoint })),
    rollback && panel('Last restore', time(rollback.at),
      table('Last restore', [{ title: 'Review', kind: 'wide', cell: (finding) => finding }], rollback.findings)),
  ]
}

function verification({ lastVerification: last }) {
  if (!last) return 'never'
  return [time(last.at), last.failedKeys > 0 && ' ', last.failedKeys > 0 && mark('failed', 'warn')]
}

function remedy({ endpoint, condition }) {
  const button = (answer, route, effect) => rowButton(answer, endpoint, () => requestDialog({
    title: `${answer} ${endpoint}`, path: `/v1/recovery/${route}`, answer, kind: 'danger', content: notice('warn', effect),
    body: () => ({ endpoints: [endpoint] }),
    done: ({ tokens }) => `${endpoint} is ${tokens.find((token) => token.endpoint === endpoint)?.condition}.`,
  }), { roles: ['administrator'] })
  if (condition === 'read-only') {
    return button('Take over', 'take-over', 'The HSM becomes read-only for the cluster that manages it now. Do not do this in a drill.')
  }
  return ['zeroized', 'swapped'].includes(condition) && button('Refill', 'refill', 'All keys will be copied to the token now found at this endpoint.')
}

function remove(key) {
  requestDialog({
    title: `Remove the recovery key ${key.name}`, path: '/v1/recovery/keys/remove', answer: 'Remove', kind: 'danger',
    content: h('p', {}, 'It still opens earlier backups. Another recovery key must cover its keys first.'),
    body: () => ({ name: key.name }), done: () => 'The recovery key has been removed. Take a new backup.',
  })
}

function bytesOf(base64) {
  return Uint8Array.from(atob(base64.replaceAll('-', '+').replaceAll('_', '/')), (character) => character.charCodeAt(0))
}

function hex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
}

async function publicKey(pem) {
  const der = bytesOf(pem.split('-----')[2])
  const key = await crypto.subtle.importKey('spki', der, { name: 'RSA-OAEP', hash: 'SHA-256' }, true, ['encrypt'])
  const { n, e } = await crypto.subtle.exportKey('jwk', key)
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', bytesOf(n)))
  return e === 'AQAB' ? { modulus: hex(bytesOf(n)), fingerprint: hex(digest.slice(0, 16)) } : null
}

function enrol() {
  let key = null
  const parse = async ({ target }) => {
    const text = target.value
    target.setCustomValidity('Paste an RSA public key with the exponent 65537, starting with -----BEGIN PUBLIC KEY-----.')
    const parsed = await publicKey(text).catch(() => null)
    if (text !== target.value) return
    key = parsed
    if (key) target.setCustomValidity('')
  }
  requestDialog({
    title: 'Add recovery key', path: '/v1/recovery/keys', answer: 'Continue',
    content: [
      field('Name', 'name', { required: true, maxlength: 64 }),
      field('Public key (PEM)', 'pem', { control: 'textarea', rows: 8, required: true, oninput: parse }),
    ],
    confirm: () => ({
      title: 'Compare the fingerprint', answer: 'Enrol',
      content: [h('p', {}, h('code', {}, key.fingerprint)), notice('warn', 'The holders of this key can recover every exportable key from a backup.')],
    }),
    body: ({ name }) => ({ name, modulus: key.modulus }),
    done: () => 'The recovery key is enrolled. Take a new backup.',
  })
}
