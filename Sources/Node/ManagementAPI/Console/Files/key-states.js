// Repository – Key states: the state of every key, deleted keys, the lifecycle policy and signed histories.

import { download } from './backups.js'
import { read, withParameters } from './cluster.js'
import { closing, open } from './dialog.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { paged } from './pages.js'
import { explained, field, mark, notice, panel, refusal, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { changed, remembered } from './state.js'

const day = 86_400
const shown = 100
const filter = remembered(() => ({ text: '' }))
const list = paged(async () => {
  const [keys, recovery] = await Promise.all([read('/v1/key-states'), read('/v1/recovery')])
  return { keys, policy: recovery.policy }
})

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

export const keyStates = {
  title: 'Key states',
  roles: ['administrator', 'custodian', 'auditor'],
  enter: list.first,
  refresh: list.refresh,
  tools: () => h('button', { onclick: changePolicy, disabled: !may('custodian') || !list.answer }, 'Change policy'),
  draw: () => [refusal(list.problem), list.answer && keys(list.answer)],
}

function period(seconds) {
  if (seconds === 0) return 'off'
  return seconds % day === 0 ? `${count(seconds / day)} d` : `${count(seconds)} s`
}

function keys({ keys: all, policy }) {
  const found = all.filter((key) => `${key.label} ${key.number} ${key.state}`.toLowerCase().includes(filter.text.toLowerCase()))
  const settings = `deletion delay ${period(policy.deletionDelaySeconds)}, rotation period ${period(policy.rotationPeriodSeconds)}`
  return panel('All keys', h('span', { class: 'quiet' }, settings),
    h('div', { class: 'filters', key: 'filter' }, field('Label, number or state', 'key-filter', {
      type: 'search',
      value: filter.text,
      oninput: (event) => {
        filter.text = event.target.value
        changed()
      },
    })),
    table('All keys', [
      { title: 'Key', kind: 'wide', cell: (key) => explained(h('strong', {}, key.label), `${key.kind} key ${key.number}`) },
      { title: 'Partition', cell: (key) => key.partition ?? '–' },
      { title: 'State', kind: 'wide', cell: (key) => explained(mark(key.state, kinds[key.state] ?? 'warn'), deletion(key)) },
      { title: 'Sources', cell: (key) => key.sources.join(', ') || '–' },
      { title: 'Recovery keys', cell: (key) => key.recoveryKeys.join(', ') || '–' },
      { title: 'Actions', kind: 'actions', cell: actions },
    ], found.slice(0, shown), { key: (key) => key.id, empty: 'No keys.' }),
    found.length > shown && h('p', { class: 'empty' }, `Showing ${shown} of ${count(found.length)} keys. Use the filter to find others.`))
}

function deletion(key) {
  if (key.undeletable) return ['can be undeleted until ', key.purgeAt ? time(key.purgeAt) : 'it is purged']
  if (key.unconfirmed.length > 0) return `not yet confirmed by ${key.unconfirmed.join(', ')}`
  return key.state === 'destroyed' && 'purged'
}

function actions(key) {
  const possible = key.undeletable ? ['undelete', 'purge'] : transitions[key.state]
  return [
    possible && key.kind !== 'internal' && rowButton('Change state', key.label, () => changeState(key, possible), { roles: ['custodian'] }),
    rowButton('History', key.label, () => showHistory(key)),
  ]
}

function changeState(key, possible) {
  const delay = list.answer.policy.deletionDelaySeconds
  requestDialog({
    title: `Change the state of ${key.label}`, path: '/v1/key-states', answer: 'Continue',
    content: [
      field('Action', 'action', { control: 'select', options: possible.map((action) => [action, effects[action]]) }),
      field('Reason', 'reason', { maxlength: 256 }),
    ],
    confirm: ({ action }) => ({
      title: `${key.label}: ${action}?`,
      content: [
        h('p', {}, `${effects[action]}.`),
        action === 'destroy' && h('p', {}, delay > 0 ? `The key can be undeleted for ${period(delay)}.` : 'The key cannot be undeleted.'),
        key.kind === 'master' && !['activate', 'undelete'].includes(action) && notice('warn',
          'A CMS that uses PKCS#11 may have issued cards that are not registered here. It cannot manage them without this master key.'),
      ],
    }),
    body: (form) => ({ ...form, key: key.id }),
    done: (result) => `${result.label} is ${result.state}.`,
  })
}

function changePolicy() {
  const { policy } = list.answer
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
    title: `History of ${key.label}`,
    content: [refusal(result.problem), result.signed && table('Events', [
      { title: 'Time', cell: (event) => event.at ? time(event.at) : '–' },
      { title: 'Event', kind: 'wide', cell: (event) => explained(`${event.event} ${event.subject}`, event.count > 1 ? `${event.count} times` : event.reason) },
      { title: 'By', cell: (event) => explained(event.actor ?? '–', event.approvedBy && `approved by ${event.approvedBy.join(', ')}`) },
    ], JSON.parse(result.signed.report).events)],
    answers: [closing(dialog, 'Close'), h('button', { type: 'button', key: 'save', disabled: !result.signed, onclick: save }, 'Download signed report')],
  }), { large: true })
}
