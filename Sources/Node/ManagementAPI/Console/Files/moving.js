// A browser shows its certificate only to the node whose page it is. When that node is lost, the same view is opened at
// another one, unless the page still has something under way: then the user decides.

import { hasToken } from './cluster.js'
import { h } from './dom.js'
import { notice } from './parts.js'
import { requests } from './requests.js'
import { changed, everySecond, state } from './state.js'

/** How long the node may be silent, in milliseconds. */
const patience = 3_000
/** How long another node may take to say that it lives. */
const greeting = 1_500

let isLooking = false
let found = null

function address(origin) {
  return `${origin}/console/${location.hash}`
}

everySecond(async () => {
  const silence = performance.now() - state.heardAt
  if (!state.me || hasToken() || !(silence > patience)) found = null
  else if (!isLooking) {
    isLooking = true
    found = await firstAlive()
    isLooking = false
    const isBusy = requests.some((request) => request.state === 'running' || request.state === 'waiting')
    if (found && !isBusy) location.replace(address(found))
    changed()
  }
})

async function firstAlive() {
  const others = (state.status?.nodes ?? []).map((node) => node.api).filter((origin) => origin && origin !== location.origin)
  // Whether it answers is enough; what it says, it would not say to this page.
  const calls = others.map((origin) => fetch(`${origin}/healthz/live`, {
    mode: 'no-cors', credentials: 'omit', cache: 'no-store', signal: AbortSignal.timeout(greeting),
  }).then(() => origin))
  return Promise.any(calls).catch(() => null)
}

/** Says what to do, when the page can't do it by itself. */
export function movingNotice() {
  return found && notice('warn', h('p', {}, 'The connection to this node was lost while a request was in progress. ',
    'The cluster completes requests that it has received. ', h('a', { href: address(found) }, 'Continue on another node')))
}
