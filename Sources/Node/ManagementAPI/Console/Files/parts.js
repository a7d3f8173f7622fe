// The parts that pages are made of: states, panels, tables, notices, fields.

import { h } from './dom.js'
import { onePage } from './pages.js'
import { may } from './session.js'
import { whatToDo } from './words.js'

const kinds = {
  good: ['alive', 'in service', 'active', 'verified', 'passed', 'approved', 'finished', 'done', 'allowed'],
  warn: [
    'suspect', 'receiving keys', 'starting', 'drained', 'out of service', 'being filled', 'pending', 'waiting', 'running', 'incomplete',
    'to be copied',
  ],
  bad: [
    'failing', 'compromised', 'zeroized', 'swapped', 'faulty', 'unreachable', 'credential error', 'failed', 'missing', 'different', 'refused',
    'denied',
  ],
}

/** A state: a shape, and the word for it. Words that this page does not know are shown as they are. */
export function mark(word, kind = kindOf(word)) {
  return h('span', { class: `state ${kind}` }, word)
}

/** A state where there is no room for its word: screen readers say it, and it shows under the pointer. */
export function shortMark(word, kind = kindOf(word)) {
  return h('span', { class: `state ${kind}`, title: word }, h('span', { class: 'hidden' }, word))
}

function kindOf(word) {
  return Object.keys(kinds).find((kind) => kinds[kind].includes(word)) ?? 'none'
}

/** A part of a page with a heading of its own, and with `tools` beside it. */
export function panel(title, tools, ...content) {
  return h('section', { class: 'panel', key: title }, h('div', { class: 'title' }, h('h2', {}, title), tools), content)
}

/**
 * A table. Each column has a `title` and a `cell` for a row; `kind` is `end`, `wide` or `actions`. On narrow screens each row
 * becomes a card; the roles keep it a table for screen readers. A `matrix` stays as it is there, and is scrolled.
 * Long tables are paged.
 */
export function table(label, columns, rows, { key = (_, index) => index, empty = 'Nothing yet.', chosen, matrix = false } = {}) {
  if (rows.length === 0) return h('p', { class: 'empty', key: label }, empty)
  const { shown, pager } = onePage(label, rows)
  return [h('div', { class: 'scroll', key: label, role: 'region', 'aria-label': label, once: focusWhenWide },
    h('table', { class: matrix ? 'matrix' : 'cards', role: 'table', 'aria-label': label },
      h('thead', { role: 'rowgroup' }, h('tr', { role: 'row' }, columns.map((column) =>
        h('th', { role: 'columnheader', scope: 'col', class: column.kind }, column.title)))),
      h('tbody', { role: 'rowgroup' }, shown.map((row, index) =>
        h('tr', { role: 'row', key: key(row, index), class: chosen?.(row) && 'chosen' }, columns.map((column) =>
          h('td', { role: 'cell', class: column.kind, 'data-title': column.title }, h('div', {}, column.cell(row))))))))), pager]
}

/** What can be scrolled has to be reachable by keyboard, and nothing else. */
function focusWhenWide(element) {
  new ResizeObserver(() => {
    if (element.scrollWidth > element.clientWidth) element.tabIndex = 0
    else element.removeAttribute('tabindex')
  }).observe(element)
}

/** What a cell says first, and under it what explains it, if anything does. */
export function explained(first, ...explanation) {
  return [first, explanation.some(Boolean) && h('span', { class: 'under' }, explanation)]
}

/** A button for one row: screen readers hear for which one. Disabled for accounts without one of `roles`. */
export function rowButton(text, row, onclick, { kind = '', roles = [] } = {}) {
  return [h('button', {
    type: 'button', class: `small ${kind}`, key: text, onclick, disabled: !may(...roles), 'aria-label': `${text} ${row}`,
  }, text), ' ']
}

/** Something that the reader should know: `good`, `warn` or `bad`. */
export function notice(kind, ...content) {
  return h('div', { class: `notice ${kind}`, role: kind === 'bad' ? 'alert' : 'status' }, content)
}

/** A refusal, with what to do about it. */
export function refusal(problem) {
  if (!problem) return null
  const advice = whatToDo(problem)
  return notice('bad', h('p', {}, h('strong', {}, problem.title ?? 'The request failed'), ': ', problem.message),
    advice && h('p', {}, advice))
}

/** What is shown once, with a button that copies it. */
export function secret(id, text) {
  const say = (element, word) => {
    element.textContent = word
  }
  return [h('code', { id }, text), ' ', h('button', {
    type: 'button', class: 'small', 'aria-live': 'polite', textContent: 'Copy',
    onclick: ({ currentTarget }) => navigator.clipboard.writeText(text)
      .then(() => say(currentTarget, 'Copied'), () => say(currentTarget, 'Select and copy it manually')),
  })]
}

/** A labelled text field, or another `control`. Beside a dialog, a page's own fields need another `id`. */
export function field(label, name, { hint, control = 'input', options = [], id = name, ...attributes } = {}) {
  const hintID = hint && `${id}-hint`
  return h('div', { class: 'field', key: name }, h('label', { for: id }, label),
    h(control, { id, name, 'aria-describedby': hintID, autocomplete: 'off', spellcheck: 'false', ...attributes },
      options.map(([value, title]) => h('option', { value }, title))),
    hint && h('p', { class: 'hint', id: hintID }, hint))
}

/** One of several, or a box to tick. */
export function choice(type, name, value, label, attributes = {}) {
  const id = `${name}-${value}`
  return h('div', { class: 'choice', key: id }, h('input', { type, id, name, value, ...attributes }), h('label', { for: id }, label))
}

/** What a form holds, as an object; empty fields are left out. */
export function values(form) {
  return Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, value.trim()]).filter(([, value]) => value))
}

/** How far something has come; without numbers, that it goes on. */
export function progress(label, done, total) {
  return total === undefined
    ? h('progress', { 'aria-label': label, key: 'unknown' })
    : h('progress', { 'aria-label': label, key: 'known', max: Math.max(total, 1), value: done })
}
