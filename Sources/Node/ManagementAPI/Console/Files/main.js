// The page: its bar, the ways to its views, and the view that the address names.

import { bar, isOld, oldNotice } from './bar.js'
import { dialogs, keepFocus } from './dialog.js'
import { h, show } from './dom.js'
import { drawWith, changed, everySecond, state } from './state.js'
import { begin, may, renewRights } from './session.js'
import { signInPage } from './sign-in.js'
import { movingNotice } from './moving.js'
import { notice } from './parts.js'
import { requests } from './requests.js'
import { accounts } from './accounts.js'
import { applications } from './applications.js'
import { approvals, waitingApprovals } from './approvals.js'
import { audit } from './audit.js'
import { backups } from './backups.js'
import { cards } from './cards.js'
import { ceremonies } from './ceremonies.js'
import { connections } from './connections.js'
import { keys } from './keys.js'
import { masterKeys } from './master-keys.js'
import { nodes } from './nodes.js'
import { operators } from './operators.js'
import { overview } from './overview.js'
import { partitions } from './partitions.js'
import { requestsPage } from './requests-page.js'
import { usagePage } from './usage.js'

/**
 * The views by their places: `{ title, draw, enter, refresh, poll, tools, roles }`, `roles` being those that may read it. `refresh` asks
 * for what the status does not tell, whenever something has changed, and `poll` for what changes without the log.
 * The names are those that operators of a CMS know.
 */
const places = [
  { title: 'Cluster', views: { overview, usage: usagePage, nodes, backups } },
  { title: 'Clients', views: { applications, partitions } },
  { title: 'Options', views: { connections, operators } },
  { title: 'Repository', views: { 'master-keys': masterKeys, keys, 'smart-cards': cards } },
  { title: 'Control', views: { approvals, ceremonies, accounts, audit, requests: requestsPage } },
]
const views = Object.assign({}, ...places.map((place) => place.views))
const counts = {
  approvals: waitingApprovals,
  requests: () => requests.filter((each) => each.state === 'running' || each.state === 'waiting').length,
}
let entered = null
/** Up to which entry of the log the page has looked, and when; it looks every `pause` milliseconds at the most. */
const news = { applied: undefined, at: 0, pause: 2_000 }

function view() {
  const name = location.hash.replace(/^#\/?/, '').split('?')[0]
  // Bookmarks of a former view.
  if (name === 'key-states') return 'keys'
  return views[name] ? name : 'overview'
}

function draw() {
  if (!state.me) {
    entered = null
    document.title = 'Sign in – HSMCluster'
    show(document.body, signInPage())
    return
  }
  const name = view()
  const isAllowed = may(...(views[name].roles ?? []))
  if (entered !== name && isAllowed) views[name].enter?.()
  entered = name
  document.title = `${views[name].title} – ${state.status?.cluster ?? 'HSMCluster'}`
  show(document.body, h('div', { class: 'frame', key: 'frame' },
    h('a', { class: 'skip', href: '#main', onclick: toContent }, 'Skip to content'),
    bar(waitingApprovals()), ways(name),
    h('main', { id: 'main', tabindex: '-1', key: 'main', class: isOld() && 'old' }, h('div', { key: name },
      h('div', { class: 'head', key: 'head' }, h('h1', { tabindex: '-1' }, views[name].title), isAllowed && views[name].tools?.()),
      movingNotice(), oldNotice(),
      isAllowed ? content(views[name])
        : notice('warn', `This needs the role ${views[name].roles.join(' or ')}, which ${state.me.name} does not have.`)))),
  dialogs())
  keepFocus()
}

function content(view) {
  return state.status ? view.draw() : h('p', { class: 'quiet' }, 'Loading…')
}

function ways(current) {
  return h('nav', { class: 'ways', 'aria-label': 'Views' }, h('div', { class: 'inner' }, places.map((place) => [
    h('h2', { id: `way-${place.title}` }, place.title),
    h('ul', { 'aria-labelledby': `way-${place.title}` }, Object.entries(place.views).map(([name, { title }]) => {
      const count = counts[name]?.() ?? 0
      return h('li', {}, h('a', { href: `#/${name}`, 'aria-current': name === current && 'page' }, title,
        count > 0 && h('span', { class: 'count' }, count, h('span', { class: 'hidden' }, ' open'))))
    })),
  ])))
}

function toContent(event) {
  event.preventDefault()
  document.querySelector('main').focus()
}

drawWith(draw)
addEventListener('hashchange', () => {
  draw()
  // Whoever listens to the page hears that it is another one.
  document.querySelector('h1')?.focus()
  scrollTo(0, 0)
  document.querySelector('.ways [aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' })
})
// Ages grow without any news.
everySecond(changed)
// The log says that something has changed; the view and the rights may depend on it.
everySecond(() => {
  const now = performance.now()
  const applied = state.status && `${state.status.appliedIndex} ${state.status.quorum}`
  if (!state.me || !applied || applied === news.applied || now - news.at < news.pause) return
  Object.assign(news, { applied, at: now })
  renewRights()
  if (may(...(views[view()].roles ?? []))) views[view()].refresh?.()
})
setInterval(() => state.me && !isOld() && may(...(views[view()].roles ?? [])) && views[view()].poll?.(), news.pause)
draw()
begin()
