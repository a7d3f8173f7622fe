// Control – Audit: who did what, and who was refused what. Each record's hash stands on the one before it.

import { Problem, read, withParameters } from './cluster.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { paged, turning } from './pages.js'
import { explained, field, mark, notice, panel, refusal, table, values } from './parts.js'
import { remembered } from './state.js'

/** How many records a page shows, and how many the API gives at once. */
const limit = 50
const most = 1_000
/** A search looks at so many records before it shows what it has found. */
const patience = 10_000
const filter = remembered(() => ({ words: [], outcome: '' }))

const list = paged(async (place) => {
  // The API counts upwards; here the newest come first. `place` is the number of the last record that was looked at.
  const isAll = filter.words.length === 0 && !filter.outcome
  const found = []
  let before = place
  let seen = 0
  while (true) {
    const size = isAll ? limit : most
    const answer = await read(withParameters('/v1/audit', before === undefined
      ? { limit: size, newest: true } : { limit: Math.min(size, before - 1), after: Math.max(before - 1 - size, 0) }))
    for (const record of answer.records.reverse()) {
      before = record.number
      if (fits(record)) found.push(record)
      if (found.length === limit) break
    }
    seen += answer.records.length
    const isEnd = answer.records.length === 0 || before <= (answer.oldest ?? 1)
    if (isEnd || isAll || found.length === limit || seen >= patience) return { records: found, next: isEnd ? undefined : before }
  }
})

function fits(record) {
  const text = `${record.actor} ${record.action} ${record.subject ?? ''}`.toLowerCase()
  const isDone = record.outcome.startsWith('done')
  return filter.words.every((word) => text.includes(word)) && (!filter.outcome || (filter.outcome === 'done') === isDone)
}

function filters() {
  return h('form', {
    class: 'filters', role: 'search', 'aria-label': 'Audit', key: 'filters',
    onsubmit: (event) => {
      event.preventDefault()
      const { words, outcome } = values(event.target)
      Object.assign(filter, { words: (words ?? '').toLowerCase().split(/\s+/).filter(Boolean), outcome: outcome ?? '' })
      list.first()
    },
  },
  field('User or action', 'words', { type: 'search', placeholder: 'alice endpoint' }),
  field('Outcome', 'outcome', { control: 'select', options: [['', 'All'], ['done', 'Done'], ['refused', 'Refused']] }),
  h('button', {}, list.isBusy ? 'Searching…' : 'Search'))
}

export const audit = {
  title: 'Audit',
  roles: ['auditor'],
  enter: list.first,
  refresh: () => list.before.length === 0 && filter.words.length === 0 && list.refresh(),
  draw: () => {
    if (list.problem instanceof Problem && list.problem.status === 404) {
      return notice('warn', 'This node has no audit log. Upgrade all nodes to enable it.')
    }
    return [
      refusal(list.problem),
      panel('Records, newest first', turning(list, 'records'), filters(), list.answer ? table('Audit records', [
        { title: 'Number', kind: 'end', cell: (record) => h('span', { class: 'number' }, count(record.number)) },
        { title: 'When', cell: (record) => time(record.at, { seconds: true }) },
        { title: 'Who', kind: 'wide', cell: (record) => record.actor },
        { title: 'Action', kind: 'wide', cell: (record) => explained(record.action, record.subject) },
        { title: 'Outcome', cell: (record) => mark(record.outcome, record.outcome.startsWith('done') ? 'good' : 'bad') },
        { title: 'Hash', cell: (record) => h('code', { title: record.hash }, `${record.hash?.slice(0, 12) ?? '–'}…`) },
      ], list.answer.records, { key: (record) => record.number, empty: 'No matching records.' })
        : h('p', { class: 'empty' }, 'Loading…')),
      h('p', { class: 'quiet' }, 'hsmcluster audit verify checks the whole chain and its signatures.'),
    ]
  },
}
