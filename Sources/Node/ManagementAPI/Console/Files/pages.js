// Lists that come in pages, each page with the place where the next one begins.

import { h } from './dom.js'
import { changed, remembered, whenOver } from './state.js'

/** A list of which one page is seen. `load` gets the place to begin at, and gives an answer with `next`. */
export function paged(load) {
  const list = { answer: null, problem: null, isBusy: false, before: [], place: undefined, asked: 0 }
  whenOver(() => Object.assign(list, { answer: null, problem: null, isBusy: false, before: [], place: undefined, asked: list.asked + 1 }))
  const go = async (place, before, isQuiet = false) => {
    const asked = ++list.asked
    list.isBusy = !isQuiet
    changed()
    try {
      const answer = await load(place)
      // A slow answer to an older question is none any more.
      if (asked !== list.asked) return
      Object.assign(list, { answer, problem: null, place, before })
    } catch (problem) {
      if (asked !== list.asked) return
      list.problem = problem
    }
    list.isBusy = false
    changed()
  }
  return Object.assign(list, {
    first: () => go(undefined, []),
    /** The same page as it is now, without a word about it. */
    refresh: () => list.isBusy || go(list.place, list.before, true),
    next: () => go(list.answer.next, [...list.before, list.place]),
    previous: () => go(list.before.at(-1), list.before.slice(0, -1)),
  })
}

function buttons(what, previous, next) {
  const button = (text, name, onclick) =>
    h('button', { type: 'button', class: 'small', disabled: !onclick, onclick, 'aria-label': `${name} page of ${what}` }, text)
  return h('span', {}, button('← Previous', 'Previous', previous), ' ', button('Next →', 'Next', next))
}

/** The buttons that turn the pages of `list`. */
export function turning(list, what) {
  return buttons(what, list.before.length > 0 ? list.previous : null, list.answer?.next === undefined ? null : list.next)
}

const pageRows = 50
const tables = remembered(() => ({ pages: new Map() }))

/** The current page of a list that the console holds whole, and its buttons if it has several. */
export function onePage(label, rows) {
  const last = Math.ceil(rows.length / pageRows) - 1
  const page = Math.min(tables.pages.get(label) ?? 0, last)
  const shown = rows.slice(page * pageRows, (page + 1) * pageRows)
  const turn = (target) => target < 0 || target > last ? null : () => {
    tables.pages.set(label, target)
    changed()
  }
  return {
    shown,
    pager: last > 0 && h('p', { class: 'pager', key: `pages of ${label}` },
      `${page * pageRows + 1} to ${page * pageRows + shown.length} of ${rows.length} `, buttons(label, turn(page - 1), turn(page + 1))),
  }
}
