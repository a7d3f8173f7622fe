// Control – Audit: who did what, and who was refused what. Each record's hash stands on the one before it.

import { Problem, read, withParameters } from './cluster.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { paged, turning } from './pages.js'
import { explained, field, mark, notice, panel, refusal, table, values } from './parts.js'
import { remembered } from './state.js'

const limit = 50
const filter = remembered(() => ({ form: {}, query: {} }))

const list = paged(async (before) => {
  const answer = await read(withParameters('/v1/audit', { ...filter.query, before, limit: limit + 1, newest: true }))
  if (!answer.filtered && (before || Object.keys(filter.form).length > 0)) {
    throw new Problem({ title: 'This node cannot filter the audit log', detail: 'upgrade it.' })
  }
  const records = answer.records.reverse()
  return { records: records.slice(0, limit), next: records.length > limit ? records[limit - 1].number : undefined }
})

/** A minute on the reader's clock, plus `seconds`, as the API takes it. */
function instant(text, seconds = 0) {
  return text && new Date(Date.parse(text) + seconds * 1_000).toISOString().replace(/\.\d+/, '')
}

function filters() {
  const input = (label, name, more) => field(label, name, { value: filter.form[name] ?? '', ...more })
  return h('form', {
    class: 'filters', role: 'search', 'aria-label': 'Audit', key: 'filters',
    onsubmit: (event) => {
      event.preventDefault()
      const form = values(event.target)
      Object.assign(filter, { form, query: { ...form, since: instant(form.since), until: instant(form.until, 59) } })
      list.first()
    },
  },
  input('From', 'since', { type: 'datetime-local' }), input('Until', 'until', { type: 'datetime-local' }),
  input('Actor', 'actor'), input('Action', 'action', { placeholder: 'key.use' }), input('Key', 'key', { placeholder: 'label or ID' }),
  input('Any text', 'search', { type: 'search' }),
  input('Outcome', 'done', { control: 'select', options: [['', 'All'], ['true', 'Done'], ['false', 'Refused']] }),
  h('button', {}, list.isBusy ? 'Searching…' : 'Search'))
}

export const audit = {
  title: 'Audit',
  roles: ['auditor'],
  enter: list.first,
  refresh: () => list.before.length === 0 && Object.keys(filter.form).length === 0 && list.refresh(),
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
        { title: 'Outcome', cell: (record) => record.action === 'audit.sign' ? mark('signed', 'good')
          : mark(record.outcome, record.outcome.startsWith('done') ? 'good' : 'bad') },
        { title: 'Hash', cell: (record) => h('code', { title: record.hash }, `${record.hash?.slice(0, 12) ?? '–'}…`) },
      ], list.answer.records, { key: (record) => record.number, empty: 'No matching records.' })
        : !list.problem && h('p', { class: 'empty' }, 'Loading…')),
      h('p', { class: 'quiet' }, 'hsmcluster audit verify checks the whole chain and its signatures.'),
    ]
  },
}
