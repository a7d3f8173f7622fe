// What the page knows. Whoever changes it says so with `changed`, and everything is drawn anew before the next picture.

export const state = {
  /** The newest answer of GET /v1/status. */
  status: null,
  /** When it came, as `performance.now()`. */
  statusAt: 0,
  /** How the page hears of changes: `{ kind: 'live' | 'asking' | 'lost', origin, since }`. */
  connection: { kind: 'lost', origin: location.origin, since: 0 },
  /** Who is signed in: GET /v1/me. */
  me: null,
  /** Long work by its id, from the event `operation`. */
  operations: new Map(),
}

let draw = () => {}
let isDue = false
const ends = []

/** Has `body` called when the session ends: the next person is to find nothing of the last one. */
export function whenOver(body) {
  ends.push(body)
}

/** What a view knows in one session; `fresh` makes what it begins with. */
export function remembered(fresh) {
  const value = fresh()
  whenOver(() => Object.assign(value, fresh()))
  return value
}

/** Forgets all that was shown and asked for. */
export function forget() {
  for (const end of ends) end()
  Object.assign(state, { me: null, status: null })
  state.operations.clear()
}

/** Says what draws the page. */
export function drawWith(body) {
  draw = body
}

/** Has the page drawn soon. */
export function changed() {
  if (isDue) return
  isDue = true
  requestAnimationFrame(() => {
    isDue = false
    draw()
  })
}

/** The node of the newest status that is reached at `origin`. */
export function nodeAt(origin) {
  return state.status?.nodes.find((node) => node.api === origin)
}

const stateOf = (replica) => replica.verified && state.status.endpoints.find((each) => each.name === replica.endpoint)?.state

/** Whether a replica can be used now: it is verified, and its endpoint is in service. */
export function isAvailable(replica) {
  return stateOf(replica) === 'in service'
}

/** Whether a replica is on an HSM that no reachable node observes. */
export function isUnknown(replica) {
  return stateOf(replica) === 'unknown'
}

/** What follows a count of available replicas, if some are unknown. */
export function unknownSuffix(replicas) {
  const unknown = replicas.filter(isUnknown).length
  return unknown > 0 ? `, ${unknown} unknown` : ''
}

/** Runs `body` each second, as long as the page lives. */
export function everySecond(body) {
  setInterval(body, 1000)
}
