// Control – Key ceremonies: importing a master key whose custodians each enter their own component.

import { read } from './cluster.js'
import { h } from './dom.js'
import { time } from './format.js'
import { useChoices, usesOf } from './master-keys.js'
import { explained, field, mark, notice, panel, refusal, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { changed, remembered, state } from './state.js'

/**
 * @typedef {{ algorithm: string, custodians: string[], comment?: string }} Plan
 * @typedef {{ id: string, request: Plan, state: string, waitingFor: string[], label?: string, kcv?: string }} Ceremony
 */

const known = remembered(() => ({ all: [], problem: null }))

async function load() {
  try {
    Object.assign(known, { all: (await read('/v1/ceremonies')).reverse(), problem: null })
  } catch (problem) {
    Object.assign(known, { problem })
  }
  changed()
}

export const ceremonies = {
  title: 'Key ceremonies',
  roles: ['custodian', 'auditor'],
  enter: load,
  refresh: load,
  tools: () => h('button', { class: 'main', onclick: start, disabled: !may('custodian') }, 'Start ceremony'),
  draw: () => [
    refusal(known.problem),
    panel('Ceremonies', null, table('Ceremonies', [
      { title: 'Key', kind: 'wide', cell: (each) => explained(h('strong', {}, each.request.algorithm), each.request.comment) },
      { title: 'Custodians', kind: 'wide', cell: (each) => each.request.custodians.join(', ') },
      { title: 'State', kind: 'wide', cell: (each) => explained(mark(each.state, each.label ? 'good' : 'none'), progress(each)) },
      { title: 'Expires', cell: (each) => each.state === 'open' ? time(each.expiresAt) : '–' },
      { title: 'Actions', kind: 'actions', cell: (each) => each.state === 'open' && [
        each.request.custodians.includes(state.me.name) && rowButton('Enter component', each.id, () => enter(each), { kind: 'main' }),
        rowButton('Cancel ceremony', each.id, () => cancel(each), { kind: 'danger', roles: ['custodian'] }),
      ] },
    ], known.all, { key: (each) => each.id, empty: 'No key ceremonies.' })),
  ],
}

/** @param {Ceremony} ceremony */
function progress(ceremony) {
  if (ceremony.label) return `Imported ${ceremony.label}, KCV ${ceremony.kcv}.`
  return ceremony.waitingFor.length > 0 ? `Waiting for ${ceremony.waitingFor.join(', ')}.` : ''
}

/** @param {Ceremony} ceremony */
function done(ceremony) {
  load()
  return `The ceremony is ${ceremony.state}. ${progress(ceremony)}`
}

/** @param {string | undefined} text */
const digits = (text) => text?.replace(/\s/g, '')

function start() {
  requestDialog({
    title: 'Start a key ceremony', path: '/v1/ceremonies', answer: 'Start', done,
    content: [
      field('Key type', 'algorithm', {
        control: 'select', options: ['aes256', 'aes192', 'aes128', 'des-ede3', 'des-ede2'].map((name) => [name, name.toUpperCase()]),
      }),
      field('Custodians', 'custodians', { required: true, hint: 'Their account names, separated by commas.' }),
      field('Check value of the complete key', 'checkValue', { hint: 'Optional. Any other key is rejected.' }),
      useChoices(),
      field('Comment', 'comment', { maxlength: 256 }),
    ],
    body: (form) => ({
      algorithm: form.algorithm, custodians: (form.custodians ?? '').split(/[\s,]+/).filter(Boolean), comment: form.comment,
      checkValue: digits(form.checkValue), use: usesOf(form),
    }),
  })
}

/** @param {Ceremony} ceremony */
function enter(ceremony) {
  requestDialog({
    title: 'Enter your component', path: `/v1/ceremonies/${ceremony.id}/components`, answer: 'Enter',
    content: [
      notice('warn', 'The last component imports and activates the key. This cannot be undone.'),
      field('Component', 'value', { id: 'component', type: 'password', required: true, hint: 'Hexadecimal; spaces are ignored.' }),
      field('Check value', 'checkValue', { required: true, hint: 'Of your component.' }),
    ],
    body: (form) => ({ value: digits(form.value), checkValue: digits(form.checkValue) }),
    done: (answer) => {
      document.getElementById('component')?.form.reset()
      return done(answer)
    },
  })
}

/** @param {Ceremony} ceremony */
function cancel(ceremony) {
  requestDialog({
    title: 'Cancel the ceremony', path: `/v1/ceremonies/${ceremony.id}/cancel`, answer: 'Erase the components', kind: 'danger', done,
    content: h('p', {}, 'The nodes erase the components that were entered.'),
  })
}
