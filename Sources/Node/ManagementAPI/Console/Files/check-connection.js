// What the seed's button 'Check connection' does: asks every node whether it reaches the token, and, once a key store
// is on it, whether every master key there is the right one.

import { hasToken, Problem, read, send } from './cluster.js'
import { closing, open } from './dialog.js'
import { h } from './dom.js'
import { mark, notice } from './parts.js'
import { changed, state } from './state.js'

/** A login or a slow token may take a while, in milliseconds. */
const patience = 30_000

/** Checks the endpoint of this name from all nodes, and shows what they find. */
export function checkConnection(name) {
  const answers = new Map()
  const progress = new Map()
  const nodes = state.status.nodes.filter((node) => node.membership !== 'removed')
  // Without a token, the other nodes do not know who asks.
  const asked = hasToken() ? nodes : nodes.filter((node) => node.id === state.status.node)
  for (const node of asked) {
    ask(node, name, (text) => progress.set(node.id, text)).then((answer) => {
      answers.set(node.id, answer)
      changed()
    })
  }
  open((dialog) => ({
    title: `Connection to ${name}`, answers: closing(dialog, 'Close'),
    content: [verdict([...answers.values()], asked.length),
      asked.map((node) => findings(node, answers.get(node.id), progress.get(node.id)))],
  }), { large: true })
}

/** Repeats a request with the ID of one job until the node has finished the check. `show` is told the progress. */
export async function finished(request, show) {
  const job = crypto.randomUUID()
  while (true) {
    const answer = await request(job)
    if (!answer.progress) return answer
    show(answer.progress)
    changed()
  }
}

async function ask(node, name, show) {
  try {
    return await finished(async (job) => {
      const path = `/v1/endpoints/${encodeURIComponent(name)}/check?job=${job}`
      return hasToken() ? (await send(node.api, path, { wait: patience })).json() : read(path)
    }, show)
  } catch (error) {
    const text = error instanceof Problem ? `${error.title}: ${error.message}` : 'the node is not responding'
    return { passed: false, error: text }
  }
}

function verdict(answers, total) {
  if (answers.length < total) return h('p', { role: 'status' }, 'Checking…')
  const keys = answers.flatMap((answer) => answer.masterKeys ?? [])
  const isReached = answers.every((answer) => answer.steps?.filter((step) => step.name !== 'master keys')
    .every((step) => step.outcome !== 'failed'))
  if (answers.every((answer) => answer.passed)) {
    return notice('good', h('p', {}, 'Server connection successfully established.'),
      keys.length > 0 && keys.every((key) => key.outcome === 'verified') && h('p', {}, 'Keys successfully verified.'))
  }
  return notice('bad', h('p', {}, isReached
    ? 'Server connection successfully established, but key verification failed.'
    : 'The connection check failed. See the results for each node below.'))
}

/** What was looked at, one after the other. */
export function steps(answer) {
  return h('ul', { class: 'steps' }, answer.steps.map((step) => h('li', { key: step.name },
    h('strong', {}, step.name), mark(step.outcome), h('span', {}, step.detail),
    step.whatToDo && h('div', { class: 'quiet' }, step.whatToDo))))
}

function findings(node, answer, progress) {
  return h('section', { key: node.id }, h('h3', {}, `Node ${node.id}`),
    !answer && h('p', { class: 'quiet' }, `${progress ?? 'checking'}…`),
    answer?.error && h('p', {}, mark('not checked', 'warn'), ` ${answer.error}`),
    answer?.steps && steps(answer),
    answer?.masterKeys?.length > 0 && h('p', {}, answer.masterKeys.map((key) =>
      [h('span', { title: key.detail }, mark(`${key.label} ${key.outcome}`, key.outcome === 'verified' ? 'good' : 'warn')), ' '])))
}
