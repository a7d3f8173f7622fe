// Requests that change something, from the first try to the end: over lost nodes and elections, and over the wait for a
// second person. Each keeps its Idempotency-Key, so it is carried out once.

import { change, read } from './cluster.js'
import { changed, state, whenOver } from './state.js'

/** What this page has asked for, the newest first. */
export const requests = []
const kept = 50
whenOver(() => {
  for (const entry of requests) entry.isForgotten = true
  requests.length = 0
})

/** Whether this page is at a request already. */
export function isUnderWay(id) {
  return requests.some((entry) => entry.id === id && entry.state !== 'failed')
}

/**
 * Asks for a change, under the `id` of an earlier request if it is to be that one. The request's `state` is `running`, `waiting` (for a second person), `done` or `failed`; `message`, which
 * `done` makes of the answer, or `problem` tells how it ended, `note` why it takes longer. The body may be a promise.
 */
export function request(title, path, body, { done = () => 'Done.', id = crypto.randomUUID() } = {}) {
  const entry = { id, title, path, body, done, state: 'running', note: null, since: Date.now(), cancelling: new AbortController() }
  requests.unshift(entry)
  requests.length = Math.min(requests.length, kept)
  entry.ended = carryOut(entry)
  return entry
}

/** Like `change`, but waits for approval if the policy requires it. `waiting` is told the request's ID. */
export async function approvedChange(path, body, waiting, key = crypto.randomUUID()) {
  try {
    return await change(path, body, { key })
  } catch (error) {
    if (error.code !== 'approval-needed') throw error
  }
  waiting(key)
  let answer
  const done = (value) => {
    answer = value
    return 'Done.'
  }
  const entry = await request('Check an HSM', path, body, { id: key, done }).ended
  if (entry.state !== 'done') throw entry.problem
  return answer
}

/** The long work that the request started, as far as the cluster has told. */
export function operation(entry) {
  return state.operations.get(entry.id)
}

/** Stops sending a request. What a node has already accepted cannot be recalled. */
export function cancel(entry) {
  const message = entry.state === 'waiting' ? 'This page will not execute the request, even if it is approved.'
    : 'The request is no longer sent. If a node has already accepted it, it may still take effect.'
  Object.assign(entry, { state: 'failed', note: null, problem: { title: 'Cancelled', message } })
  entry.cancelling.abort()
  changed()
}

async function carryOut(entry) {
  const { signal } = entry.cancelling
  try {
    entry.body = await entry.body
    const answer = await change(entry.path, entry.body, { key: entry.id, signal, told: (error) => tell(entry, error) })
    entry.message = entry.done(answer)
    entry.state = 'done'
    // It may hold a key component.
    entry.body = null
  } catch (error) {
    if (error.code === 'approval-needed' && await isApproved(entry, error)) return carryOut(entry)
    entry.state = 'failed'
    entry.body = null
    entry.problem = entry.problem ?? error
  }
  entry.note = null
  changed()
  return entry
}

function tell(entry, error) {
  entry.note = error.code === 'generation-pending'
    ? 'Waiting for the response.'
    : `${error.title ? `${error.title}: ${error.message}` : 'Connection lost.'} Retrying on the next node.`
  changed()
}

/** Waits for a second person; false when that person refuses, or the time is over. */
async function isApproved(entry, problem) {
  entry.state = 'waiting'
  entry.approval = problem.approval
  entry.note = `It needs approval. Approvers find it under Approvals as ${problem.approval}.`
  changed()
  while (true) {
    await new Promise((done) => setTimeout(done, 1_500))
    if (entry.isForgotten) return false
    const approval = list(await read('/v1/approvals').catch(() => null), 'approvals')
      ?.find((each) => each.id === problem.approval)
    if (entry.cancelling.signal.aborted) return false
    if (!approval || approval.state === 'waiting') continue
    entry.state = 'running'
    entry.note = null
    if (approval.state === 'approved') return true
    entry.problem = { title: 'Not approved', message: `The request is ${approval.state}.`, whatToDo: '' }
    return false
  }
}

/** Lists come as arrays or under a name. */
export function list(answer, name) {
  return Array.isArray(answer) ? answer : answer?.[name]
}
