// Hears of every change as it happens (GET /v1/events). A node that is silent for longer than its heartbeat is lost,
// and the next one is listened to.

import { hasToken, moveOn, nodesAre, Problem, read, send } from './cluster.js'
import { noteLoad } from './load.js'
import { changed, state } from './state.js'

/** A sign of life comes each second; this is how long one may be missed, in milliseconds. */
const silence = 1_700
/** How long a first answer may take. */
const greeting = 2_500

let stop = null

/** Listens until `end` is called. */
export async function listen() {
  end()
  const ending = (stop = new AbortController())
  while (!ending.signal.aborted) {
    const origin = state.connection.origin
    try {
      await follow(origin, ending.signal)
    } catch (error) {
      if (ending.signal.aborted) return
      if (error instanceof Problem && error.status === 404) {
        await poll(origin, ending.signal).catch(() => {})
      } else if (error instanceof Problem && error.status === 401) {
        // Ends the session, unless another node still knows the token.
        await read('/v1/me').catch(() => {})
      }
    }
    if (ending.signal.aborted) return
    const next = moveOn(origin)
    if (state.connection.kind === 'live') state.connection = { kind: 'asking', origin: next, since: performance.now() }
    changed()
    await new Promise((done) => setTimeout(done, next === origin ? 500 : 50))
  }
}

/** Stops listening. */
export function end() {
  stop?.abort()
  stop = null
}

async function follow(origin, signal) {
  const controller = new AbortController()
  let timer = setTimeout(() => controller.abort(), greeting)
  const isSilent = new Promise((_, fail) => {
    controller.signal.addEventListener('abort', () => fail(new Error('the node is not responding')), { once: true })
  })
  isSilent.catch(() => {})
  try {
    const answer = await send(origin, '/v1/events', {
      signal: AbortSignal.any([signal, controller.signal]), headers: { Accept: 'text/event-stream' },
    })
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader()
    let text = ''
    while (true) {
      clearTimeout(timer)
      timer = setTimeout(() => controller.abort(), silence)
      const { done, value } = await Promise.race([reader.read(), isSilent])
      if (done) return
      const events = (text + value).split(/\r?\n\r?\n/)
      text = events.pop()
      for (const event of events) take(origin, event)
    }
  } finally {
    clearTimeout(timer)
    controller.abort()
  }
}

/** For a node without events: asks each second. */
async function poll(origin, signal) {
  while (!signal.aborted) {
    const answer = await send(origin, '/v1/status', { signal, wait: silence })
    takeStatus(origin, await answer.json())
    await new Promise((done) => setTimeout(done, 1_000))
  }
}

/** One event (HTML Living Standard §9.2.6). */
function take(origin, text) {
  let kind = 'message'
  const data = []
  for (const line of text.split(/\r?\n/)) {
    if (line.startsWith('event:')) kind = line.slice(6).trim()
    else if (line.startsWith('data:')) data.push(line.slice(5).replace(/^ /, ''))
  }
  isHeard(origin)
  if (data.length === 0) return
  const value = JSON.parse(data.join('\n'))
  if (kind === 'status') takeStatus(origin, value)
  else if (kind === 'load') noteLoad(value)
  else if (kind === 'operation') state.operations.set(value.id, value)
  changed()
}

function isHeard(origin) {
  state.heardAt = performance.now()
  if (state.connection.kind !== 'live' || state.connection.origin !== origin) {
    state.connection = { kind: 'live', origin, since: performance.now() }
    changed()
  }
}

function takeStatus(origin, status) {
  state.status = status
  state.statusAt = performance.now()
  // Without a token, the other nodes would not know who asks.
  nodesAre(hasToken() ? status.nodes.filter((node) => !node.witness).map((node) => node.api).filter(Boolean) : [])
  isHeard(origin)
  changed()
}
