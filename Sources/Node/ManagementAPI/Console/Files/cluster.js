// Asks the cluster. Any node takes any request, so the next one is asked when one is lost or busy; a change carries its
// Idempotency-Key to every node, and therefore happens once however often it is sent.

import { changed, state, whenOver } from './state.js'

/** How long one node may take before the next is asked, in milliseconds. A change may wait for an HSM. */
const patience = { read: 6_000, change: 35_000 }
/** How long all nodes together may take. */
const limit = { read: 20_000, change: 180_000 }

/** Where the nodes are; the first is the one that gave this page. */
let origins = [location.origin]
let token = null
/** Whoever asks; what one person has asked for never goes out under the next one's name. */
let session = new AbortController()
whenOver(() => {
  session.abort(new Error('the session has ended'))
  session = new AbortController()
  token = null
  origins = [location.origin]
})
/** What is under way at each node, to be taken elsewhere when the node is lost. */
const underWay = new Map()
let refused = () => {}

/** A refusal: a problem detail (RFC 9457) of the API. */
export class Problem extends Error {
  constructor(body) {
    super(body.detail || body.title)
    Object.assign(this, { code: 'unknown', title: 'The request was rejected', whatToDo: '' }, body)
  }
}

/** Calls `body` when nobody may do anything any more: the token has ended, or was revoked. */
export function whenRefused(body) {
  refused = body
}

/** Takes a token for all further requests; null for none. */
export function useToken(value) {
  token = value
}

/** Tells whether there is a token: without one, only the node that gave this page sees the browser's certificate. */
export function hasToken() {
  return token !== null
}

/** Learns where the nodes are. */
export function nodesAre(list) {
  origins = [...new Set([location.origin, ...list])]
}

/** The node that is asked first. */
export function chosen() {
  return state.connection.origin
}

/** Chooses the node after `lost`, and takes to it what `lost` was asked. */
export function moveOn(lost) {
  for (const controller of underWay.get(lost) ?? []) controller.abort(new Error('the connection to the node was lost'))
  if (chosen() !== lost) return chosen()
  state.connection = { kind: 'asking', origin: after(lost), since: performance.now() }
  changed()
  return chosen()
}

function after(origin) {
  return origins[(origins.indexOf(origin) + 1) % origins.length]
}

/** Sends one request to one node. Throws a `Problem`, or whatever `fetch` throws. */
export async function send(origin, path, { method = 'GET', body, key, signal, headers = {}, wait, asker = session.signal } = {}) {
  const controller = new AbortController()
  const calls = underWay.get(origin) ?? underWay.set(origin, new Set()).get(origin)
  calls.add(controller)
  const signals = [controller.signal, asker, signal, wait && AbortSignal.timeout(wait)].filter(Boolean)
  try {
    const answer = await fetch(origin + path, {
      method, body: body && JSON.stringify(body), signal: AbortSignal.any(signals), cache: 'no-store',
      // Another origin gets the token only; the browser's certificate and the like stay here.
      credentials: origin === location.origin ? 'same-origin' : 'omit', referrerPolicy: 'no-referrer',
      headers: {
        ...headers,
        ...(token && { Authorization: `Bearer ${token}` }),
        ...(method !== 'GET' && { 'Content-Type': 'application/json' }),
        ...(key && { 'Idempotency-Key': key }),
      },
    })
    if (answer.ok) return answer
    throw new Problem(await answer.json().catch(() => ({ status: answer.status, title: `HTTP ${answer.status}` })))
  } finally {
    calls.delete(controller)
  }
}

/** Whether an error is a verdict on the request itself, which also holds for earlier attempts with the same key. */
export function coversEarlierAttempts({ status, code }) {
  return code === 'generation-failed' || (status >= 400 && status < 500 && ![401, 403, 429].includes(status)
    && !['membership-conflict', 'migration-blocked', 'node-unknown', 'transfer-failed', 'upgrade-pending'].includes(code))
}

/** What to report if an attempt at the same change may have reached the cluster. */
function afterUnresolvedAttempt(error) {
  if (coversEarlierAttempts(error)) return error
  return new Problem({
    code: 'outcome-unknown', status: 504, retryable: true, title: 'The outcome is not yet known',
    detail: error.code === 'outcome-unknown' ? error.message
      : `The change may have been applied, or may be applied later. ${error.message}`,
    whatToDo: 'When the cluster is available, check whether the change has taken effect.',
  })
}

/** Asks the cluster, whichever node answers. `told` hears why it takes longer. */
async function ask(kind, path, options, told = () => {}) {
  const end = performance.now() + limit[kind]
  const asker = session.signal
  let origin = chosen()
  let tries = 0
  // A node's reason says more than the silence of the next one.
  let cause = null
  let isUnresolved = false
  const reported = (error) => (isUnresolved && options.key ? afterUnresolvedAttempt(error) : error)
  while (true) {
    try {
      const answer = await send(origin, path, { ...options, asker, wait: patience[kind] })
      if (options.isFile) return await answer.blob()
      return answer.status === 204 ? null : await answer.json()
    } catch (error) {
      if (asker.aborted || options.signal?.aborted) throw error
      // A browser does not tell whether a failed request was sent, and an error without a code is a proxy's.
      isUnresolved ||= !(error instanceof Problem) || error.status === 504 || error.code === 'unknown'
      if (error instanceof Problem) {
        if (error.status === 401) refused(error)
        // The leader has decided that, so no other node would do better.
        if (!error.retryable || error.code === 'not-enough-endpoints') throw reported(error)
        cause = error
      }
      tries += 1
      const isHopeless = kind === 'read' && cause?.code === 'no-quorum' && tries >= origins.length
      if (isHopeless || performance.now() > end) throw reported(cause ?? error)
      told(cause ?? error)
      origin = after(origin)
      // Every node has been asked: an election takes about a second.
      if (tries % origins.length === 0) await new Promise((done) => setTimeout(done, 400))
    }
  }
}

/** A path with these parameters; those without a value are left out. */
export function withParameters(path, parameters) {
  // Not URLSearchParams: it writes a space as '+', which nodes of earlier versions do not decode.
  const pairs = Object.entries(parameters).filter(([, value]) => value !== undefined && value !== '')
  return path + (pairs.length ? `?${pairs.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join('&')}` : '')
}

/** Reads a resource. */
export function read(path, options = {}) {
  return ask('read', path, options)
}

/** Reads a resource as a file. The node may need as long as for a change. */
export function readFile(path) {
  return ask('change', path, { isFile: true })
}

/** Changes something, once, however many nodes it takes. */
export function change(path, body, { key = crypto.randomUUID(), signal, told } = {}) {
  return ask('change', path, { method: 'POST', body: body ?? {}, key, signal }, told)
}
