// The states of keys, the lifecycle policy and signed histories, for the Keys view.

import { download } from './backups.js'
import { read, withParameters } from './cluster.js'
import { closing, open } from './dialog.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { explained, field, mark, notice, refusal, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { changed } from './state.js'

const day = 86_400

const effects = {
  activate: 'Activate: allow all uses again',
  suspend: 'Suspend: stop all use temporarily',
  deactivate: 'Deactivate: stop use for new data',
  compromise: 'Mark as compromised',
  destroy: 'Destroy',
  undelete: 'Undelete',
  purge: 'Purge: remove from all HSMs now',
}
const transitions = {
  active: ['suspend', 'deactivate', 'compromise', 'destroy'],
  suspended: ['activate', 'deactivate', 'compromise', 'destroy'],
  deactivated: ['compromise', 'destroy'],
  compromised: ['destroy'],
}
const kinds = { active: 'good', compromised: 'bad', destroyed: 'none' }

/** Labels are unique only within a partition. */
const named = (key) => `${key.label} in partition ${key.partition}`

function period(seconds) {
  if (seconds === 0) return 'off'
  return seconds % day === 0 ? `${count(seconds / day)} d` : `${count(seconds)} s`
}

export function policyText(policy) {
  return `Deletion delay: ${period(policy.deletionDelaySeconds)}. Rotation period: ${period(policy.rotationPeriodSeconds)}.`
}

export function keyState(key) {
  return explained(mark(key.state, kinds[key.state] ?? 'warn'), deletion(key))
}

function deletion(key) {
  if (key.undeletable) return ['can be undeleted until ', key.purgeAt ? time(key.purgeAt) : 'it is purged']
  if (key.unconfirmed.length > 0) return `not yet confirmed by ${key.unconfirmed.join(', ')}`
  return key.state === 'destroyed' && 'purged'
}

export function stateActions(key, policy) {
  const possible = key.undeletable ? ['undelete', 'purge'] : transitions[key.state]
  return [
    possible && key.kind !== 'internal' && rowButton('Change state', named(key), () => changeState(key, possible, policy), { roles: ['custodian'] }),
    rowButton('History', named(key), () => showHistory(key)),
  ]
}

function changeState(key, possible, policy) {
  const delay = policy.deletionDelaySeconds
  requestDialog({
    title: `Change the state of ${named(key)}`, path: '/v1/key-states', answer: 'Continue',
    content: [
      field('Action', 'action', { control: 'select', options: possible.map((action) => [action, effects[action]]) }),
      field('Reason', 'reason', { maxlength: 256 }),
    ],
    confirm: ({ action }) => ({
      title: `${effects[action].split(':')[0]}: ${named(key)}?`,
      content: [
        h('p', {}, action === 'destroy' ? `Applications in partition ${key.partition} lose this key at once.` : `${effects[action]}.`,
          ` Its ID is ${key.number}.`),
        action === 'destroy' && h('p', {}, delay > 0 ? `The key can be undeleted for ${period(delay)}.` : 'The key cannot be undeleted.'),
        key.kind === 'master' && !['activate', 'undelete'].includes(action) && notice('warn',
          'A CMS that uses PKCS#11 may have issued cards that are not registered here. It cannot manage them without this master key.'),
      ],
    }),
    body: (form) => ({ ...form, key: key.id }),
    done: (result) => `${named(result)} is ${result.state}.`,
  })
}

export function changePolicy(policy) {
  const days = (seconds, hint) => ({ type: 'number', min: 0, step: 'any', required: true, value: seconds / day, hint })
  requestDialog({
    title: 'Change the lifecycle policy', path: '/v1/key-states/policy', answer: 'Save',
    content: [
      field('Deletion delay in days', 'delay', days(policy.deletionDelaySeconds, '0 removes destroyed keys immediately.')),
      field('Deleted keys to retain', 'limit', { type: 'number', min: 1, max: 5_000, required: true, value: policy.deletedKeyLimit }),
      field('Rotation period in days', 'rotation', days(policy.rotationPeriodSeconds, '0 disables the warning.')),
    ],
    body: ({ delay, limit, rotation }) => ({
      deletionDelaySeconds: Math.round(delay * day), deletedKeyLimit: Number(limit), rotationPeriodSeconds: Math.round(rotation * day),
    }),
    done: () => 'The policy has been changed.',
  })
}

function showHistory(key) {
  const result = { signed: null, problem: null }
  read(withParameters('/v1/key-states/history', { key: key.id }))
    .then((signed) => Object.assign(result, { signed }), (problem) => Object.assign(result, { problem })).then(changed)
  const save = () => download(`key-${key.number}-history.json`, new Blob([JSON.stringify(result.signed)]))
  open((dialog) => ({
    title: `History of ${named(key)}`,
    content: [refusal(result.problem), result.signed && table('Events', [
      { title: 'Time', cell: (event) => event.at ? time(event.at) : '–' },
      { title: 'Event', kind: 'wide', cell: (event) => explained(`${event.event} ${event.subject}`, event.count > 1 ? `${event.count} times` : event.reason) },
      { title: 'By', cell: (event) => explained(event.actor ?? '–', event.approvedBy && `approved by ${event.approvedBy.join(', ')}`) },
    ], JSON.parse(result.signed.report).events)],
    answers: [closing(dialog, 'Close'), h('button', { type: 'button', key: 'save', disabled: !result.signed, onclick: save }, 'Download signed report')],
  }), { large: true })
}
