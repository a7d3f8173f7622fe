// The bar: which cluster this is, who leads it, how fresh the page is.

import { h } from './dom.js'
import { duration, several } from './format.js'
import { mark } from './parts.js'
import { signOut } from './session.js'
import { nodeAt, state } from './state.js'

/** From this age on, in milliseconds, what is shown is called old. */
const old = 2_000
const themes = { auto: 'Colours: system', light: 'Colours: light', dark: 'Colours: dark' }
let theme = 'auto'

/** The bar above every page; `open` approvals are named here on phones, which show few of the ways at once. */
export function bar(open) {
  const status = state.status
  return h('header', { class: 'bar', key: 'bar' },
    h('a', { class: 'brand', href: '#/overview' }, h('img', { src: '/console/icon.svg', alt: '' }), 'HSMCluster',
      status && h('span', { class: 'cluster' }, status.cluster)),
    h('ul', { class: 'facts', 'aria-label': 'Cluster status' },
      h('li', { id: 'freshness' }, freshness()),
      status && h('li', { id: 'leader' }, status.leader === null
        ? mark('No leader', 'bad') : ['Leader ', h('strong', {}, `node ${status.leader}`)]),
      status && h('li', { id: 'term', class: 'quiet' }, `Term ${status.term}`),
      status && !status.quorum && h('li', {}, mark('No quorum', 'bad'))),
    h('p', { class: 'hidden', role: 'status' }, spoken()),
    h('div', { class: 'tools' },
      open > 0 && h('a', { class: 'count narrow', href: '#/approvals' }, `${several(open, 'approval')} open`),
      h('span', { class: 'quiet' }, state.me.name),
      h('button', { class: 'small plain', onclick: changeTheme, title: themes[theme], 'aria-label': themes[theme] },
        { auto: '◐', light: '○', dark: '●' }[theme]),
      state.me.kind === 'token' && h('button', { class: 'small', onclick: () => signOut() }, 'Sign out')))
}

function place() {
  const node = nodeAt(state.connection.origin)
  return node ? `node ${node.id}` : new URL(state.connection.origin).host
}

const silence = () => performance.now() - (state.heardAt ?? state.connection.since)

/** Whether what is shown may have changed since. */
export function isOld() {
  return silence() >= old
}

/** Says so on the page. Not a status for screen readers: it changes each second, and the bar has told them already. */
export function oldNotice() {
  return state.status && isOld() && h('div', { class: 'notice warn' },
    h('p', {}, `No node has responded for ${duration(silence())}. Showing the last known state while reconnecting.`))
}

function freshness() {
  if (state.connection.kind === 'live' && !isOld()) {
    const age = (state.status?.ageMilliseconds ?? 0) + performance.now() - state.statusAt
    // A node without a leader tells what it knew when it had one.
    return state.status?.quorum === false && age > old
      ? mark(`${place()} isolated for ${duration(age)}`, 'warn') : mark(`Live from ${place()}`, 'good')
  }
  if (!state.status) return mark(`Connecting to ${place()}`, 'warn')
  return mark(`Last updated ${duration(silence())} ago – connecting to ${place()}`, 'warn')
}

/** What is read out when it changes: no seconds in it, or it would never be silent. */
function spoken() {
  const leader = state.status?.leader
  const source = state.connection.kind === 'live' ? `Live from ${place()}.` : 'Connection lost; trying another node.'
  return `${source} ${leader ? `Node ${leader} is the leader.` : 'There is no leader.'}`
}

function changeTheme() {
  const names = Object.keys(themes)
  theme = names[(names.indexOf(theme) + 1) % names.length]
  document.documentElement.dataset.theme = theme
}
