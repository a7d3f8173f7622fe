// Who is signed in: whom the browser's certificate names, or a token that is typed in. The token is kept in the tab's
// session storage, so that it survives a reload; there are no cookies.

import { end, listen } from './events.js'
import { change, Problem, read, send, useToken, whenRefused, nodesAre } from './cluster.js'
import { changed, forget, state } from './state.js'
import { pastedToken, tokenProblem } from './words.js'

/** How signing in goes: `isBusy`, and the last `problem`. */
export const door = { isBusy: true, problem: null }

function keepToken(token) {
  try {
    if (token) sessionStorage.setItem('token', token)
    else sessionStorage.removeItem('token')
  } catch {
    // Where the browser blocks storage, the session ends with the page.
  }
}

function keptToken() {
  try {
    return sessionStorage.getItem('token')
  } catch {
    return null
  }
}

const linkedToken = () => new URLSearchParams(location.hash.split('?')[1]).get('token')

// Pasting a sign-in link into an open console changes only the fragment.
addEventListener('hashchange', () => linkedToken() && location.reload())

/** Signs in with the certificate that the browser shows, if it shows one. */
export async function begin() {
  whenRefused((problem) => state.me && signOut(problem))
  const nodes = await send(location.origin, '/console/nodes', { wait: 5_000 }).then((answer) => answer.json())
    .catch(() => ({ nodes: [] }))
  otherNodes = nodes.nodes
  const link = linkedToken()
  if (link) return signInOnce(link)
  if (keptToken()) return signIn(keptToken())
  await enter().catch(() => {})
  // That nobody is signed in yet is no mistake of theirs.
  Object.assign(door, { isBusy: false, problem: null })
  changed()
}

/** A link holds a token, which is changed into one of this page: whoever finds the link later cannot use it. */
async function signInOnce(link) {
  window.history.replaceState(null, '', location.pathname + '#/overview')
  useToken(link)
  try {
    const fresh = await change('/v1/me/token', { seconds: 43_200, comment: 'console' })
    await signIn(fresh.token)
  } catch (problem) {
    useToken(null)
    Object.assign(door, { isBusy: false, problem })
    changed()
  }
}

let otherNodes = []

/** Signs in with a token, as it was typed or pasted. */
export async function signIn(typed) {
  const token = pastedToken(typed)
  door.problem = tokenProblem(token)
  door.isBusy = !door.problem
  changed()
  if (door.problem) return
  useToken(token)
  nodesAre(otherNodes)
  try {
    await enter()
    keepToken(token)
  } catch (problem) {
    if (problem.status === 401) keepToken(null)
    useToken(null)
    nodesAre([])
    door.problem = problem
  }
  door.isBusy = false
  changed()
}

/** Forgets the token, all that was shown, and what is still being asked for. */
export function signOut(problem = null) {
  keepToken(null)
  end()
  forget()
  door.problem = problem
  changed()
}

async function enter() {
  state.me = await read('/v1/me').catch((error) => {
    // A node from before there were accounts: whoever it answers may do everything.
    if (error instanceof Problem && error.status === 404) return { name: 'this browser', kind: 'certificate' }
    throw error
  })
  listen()
}

/** Learns whether the caller may do other things now than before. */
export async function renewRights() {
  const me = await read('/v1/me').catch(() => null)
  if (!me || !state.me || JSON.stringify(me) === JSON.stringify(state.me)) return
  state.me = me
  changed()
}

/** Whether the caller has one of these roles, if any is needed. Where the cluster names none, it decides with each request. */
export function may(...roles) {
  return !state.me?.roles || roles.length === 0 || roles.some((role) => state.me.roles.includes(role))
}
