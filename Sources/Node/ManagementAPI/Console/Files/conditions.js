// The three questions and the list of conditions, as the node has computed them.

import { isOld } from './bar.js'
import { h } from './dom.js'
import { mark, notice } from './parts.js'
import { state } from './state.js'

const questions = {
  useKeys: 'Can applications use keys?', createKeys: 'Can keys be created?', nextFailure: 'What would the next failure stop?',
}
const kinds = { yes: 'good', nothing: 'good', partly: 'warn', 'key creation': 'warn', no: 'bad', 'key use': 'bad' }
const severities = { critical: 'bad', warning: 'warn', notice: 'none', info: 'none' }

export function answers() {
  const unknown = { state: 'unknown', detail: isOld() ? 'No node responds.' : 'This node runs an older version.' }
  return h('dl', { class: 'tiles', key: 'answers' }, Object.entries(questions).map(([name, question]) => {
    const answer = (!isOld() && state.status.availability?.[name]) || unknown
    return h('div', { class: 'tile', key: name, id: name }, h('dt', {}, question),
      h('dd', { class: 'figure' }, mark(answer.state, kinds[answer.state] ?? 'none')), h('dd', { class: 'quiet' }, answer.detail))
  }))
}

/** @param {boolean} isUrgent Critical conditions and warnings, or the others. */
export function conditions(isUrgent) {
  const { conditions: all, warnings } = state.status
  if (!all) return isUrgent && warnings.map((text) => notice('warn', text))
  return h('div', { key: `conditions ${isUrgent}` }, all.map((condition) => {
    const kind = severities[condition.severity] ?? 'warn'
    // Screen readers announce the loss of redundancy too, not only an outage.
    return (kind !== 'none') === isUrgent && h('div', { class: `notice ${kind}`, role: isUrgent ? 'alert' : 'status' },
      h('p', {}, mark(condition.severity, kind), ' ', h('strong', {}, condition.cause)),
      condition.consequences.length > 0 && h('ul', {}, condition.consequences.map(({ effect, remedy }) =>
        h('li', {}, effect, h('span', { class: 'quiet' }, ` – ${remedy}`)))),
      h('p', {}, `Remedy: ${condition.remedy} `,
        condition.affected[0]?.kind === 'endpoint' && h('a', { href: '#/connections' }, 'Open Connections')))
  }))
}

/** @param {string} path The operation of a dialog. Says before it is sent why it cannot succeed now. */
export function obstacle(path) {
  const { quorum, availability } = state.status ?? {}
  if (quorum === false) return notice('warn', 'This node has no leader, so changes cannot succeed through it now.')
  const isBlocked = ['/v1/master-keys', '/v1/keys'].includes(path) && availability && availability.createKeys.state !== 'yes'
  return isBlocked && notice('warn', availability.createKeys.detail)
}
