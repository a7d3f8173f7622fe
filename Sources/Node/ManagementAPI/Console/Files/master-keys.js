// Repository – Master keys: which there are, where each stands, which one is in use (`*`), and the seed's dialog for a
// new one.

import { h } from './dom.js'
import { count, several, time } from './format.js'
import { choice, explained, field, mark, notice, panel, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { changed, isAvailable, isUnknown, state, unknownSuffix } from './state.js'

export const masterKeys = {
  title: 'Master keys',
  tools: () => h('button', { class: 'main', onclick: generate, disabled: !may('custodian') }, 'Generate new master key'),
  draw: () => panel('Master keys', null, table('Master keys', [
    { title: 'Key ID', cell: (key) => explained(
      h('strong', { class: 'number' }, key.label.replace(/^CMS MK /, ''), key.active && ' *'), h('span', { class: 'short' }, key.label)) },
    { title: 'State', kind: 'wide', cell: (key) => explained(keyState(key), key.error) },
    { title: 'Algorithm', cell: (key) => explained(key.algorithm, key.kcv && h('span', { class: 'short' }, 'KCV ', h('code', {}, key.kcv))) },
    { title: 'Uses', kind: 'wide', cell: (key) => key.use?.join(', ') ?? '–' },
    { title: 'Created at', cell: (key) => time(key.createdAt) },
    { title: 'Smart cards', kind: 'end', cell: (key) => key.credentials === undefined ? '–' : count(key.credentials) },
    { title: 'Replicas', kind: 'wide', cell: replicas },
    { title: 'Comment', kind: 'wide', cell: (key) => key.comment || '–' },
  ], [...state.status.masterKeys].reverse(), { key: (key) => key.label, empty: 'No master keys yet. Generate the first one.' })),
}

function keyState(key) {
  if (key.state !== 'active') return mark(key.state)
  return mark(key.active ? 'in use' : key.factoryKey ? 'factory key' : 'usable', 'good')
}

/** With more endpoints than this, only those without a verified replica are named. */
const named = 4

function replicas(key) {
  if (key.sealed && key.replicas.length === 0) return 'sealed in the catalog'
  if (key.replicas.length === 0) return '–'
  if (key.replicas.length <= named) {
    return key.replicas.map((replica) => [h('span', { title: replica.error ?? replica.verifiedAt },
      isUnknown(replica) ? mark(`${replica.endpoint} (unknown)`, 'none')
        : replica.verified && !isAvailable(replica) ? mark(`${replica.endpoint} (unavailable)`, 'bad')
          : mark(replica.endpoint, replica.verified ? 'good' : 'warn')), ' '])
  }
  const lacking = key.replicas.filter((replica) => !isAvailable(replica))
  return explained(
    mark(`${key.replicas.length - lacking.length} of ${key.replicas.length} available${unknownSuffix(key.replicas)}`, lacking.length > 0 ? 'warn' : 'good'),
    lacking.length > 0 && `not on ${lacking.map((replica) => replica.endpoint).join(', ')}`)
}

function generate() {
  const chosen = { algorithm: 'aes256' }
  requestDialog({
    title: 'Generate new master key', path: '/v1/master-keys', answer: 'OK', content: () => form(chosen),
    body: ({ encrypt, sign, ...rest }) => ({ ...rest, use: usesOf({ encrypt, sign }) }),
    confirm: ({ algorithm }) => ({
      title: 'The master key is about to change', answer: 'Yes, generate it',
      content: [
        h('p', {}, 'Once the new master key is generated, it ', h('strong', {}, 'can’t be rolled back'), ' to an earlier one.'),
        h('p', {}, 'New cards receive keys diversified from it. Cards that use older master keys keep working '
          + 'and are marked ‘Update needed’.'),
        algorithm === 'des-ede3' && withdrawn(),
        h('p', {}, 'Generate it?'),
      ],
    }),
    done: (key) => {
      const places = key.replicas.filter((each) => each.verified).map((each) => each.endpoint).join(', ')
      return `The master key ${key.label} has been generated (${key.algorithm}, KCV ${key.kcv}). `
        + `It is stored ${places ? `on ${places}` : 'in the key store'}, and is in use.`
    },
    follow: (asked) => {
      const key = state.status?.masterKeys.find((each) => each.requestID === asked.id)
      if (!key) return 'Scanning the endpoints and assigning a label…'
      return `${key.label}: ${several(key.replicas.filter((each) => each.verified).length, 'verified replica')} so far.`
    },
  })
}

/** The choice of a new master key's uses, which cannot be added later. */
export function useChoices() {
  const usual = state.status?.keyStores.find((store) => store.active)?.use
  return h('fieldset', { key: 'uses' }, h('legend', {}, 'Uses besides derive (C_DeriveKey)'),
    choice('checkbox', 'encrypt', 'yes', 'encrypt (C_Encrypt)', { checked: true }),
    choice('checkbox', 'sign', 'yes', 'sign (C_Sign, for CMAC)', { checked: usual?.includes('sign') }),
    h('p', { class: 'hint' }, 'A CMS that connects through PKCS#11, such as vSEC:CMS, needs encrypt. Uses cannot be added later.'))
}

export function usesOf(form) {
  return ['derive', ...['encrypt', 'sign'].filter((use) => form[use])]
}

function withdrawn() {
  return notice('warn', 'NIST has withdrawn DES. Choose AES unless you depend on a system that supports only DES.')
}

function form(chosen) {
  const active = state.status?.keyStores.find((store) => store.active)
  return [
    !active && notice('warn', 'There is no active key store. Add one under Operators first.'),
    h('fieldset', { key: 'kind' }, h('legend', {}, 'Key location'),
      choice('radio', 'kind', 'hsm', 'On server side HSM', { checked: active?.kind !== 'software' }),
      choice('radio', 'kind', 'software', 'In the software key store', { checked: active?.kind === 'software' })),
    field('Key type', 'algorithm', {
      control: 'select', value: chosen.algorithm, options: [['aes256', 'AES256'], ['aes128', 'AES128'], ['des-ede3', 'DES-EDE3']],
      onchange: (event) => {
        chosen.algorithm = event.target.value
        changed()
      },
    }),
    chosen.algorithm === 'des-ede3' && withdrawn(),
    useChoices(),
    field('Comment', 'comment', { maxlength: 256 }),
  ]
}
