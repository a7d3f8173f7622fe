// Control – Approvals: what waits for a second person.

import { Problem, read } from './cluster.js'
import { h } from './dom.js'
import { time } from './format.js'
import { choice, explained, field, mark, notice, panel, refusal, rowButton, secret, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { isUnderWay, list } from './requests.js'
import { may } from './session.js'
import { changed, everySecond, remembered, state } from './state.js'

const known = remembered(() => ({ approvals: [], policy: null, problem: null, isThere: true }))
/** How often the page looks for new ones, in seconds. */
const pause = 3
let seconds = 0
const readers = ['administrator', 'custodian', 'auditor']

const actions = {
  generate: 'Generate a master key', import: 'Import a master key', 'key-stores': 'Change key stores',
  'recovery-keys': 'Change recovery keys', destruction: 'Destroy keys',
  'endpoint-removal': 'Remove an HSM or node', 'endpoint-addition': 'Add an HSM or node',
  accounts: 'Change accounts, tokens and this policy',
  'application-users': 'Change application users', 'key-access': 'Widen access to keys',
  mechanisms: 'Declare vendor mechanisms', cards: 'Register, correct or remove cards',
}

/** The rule that includes each of these. */
const parents = {
  'recovery-keys': 'key-stores', destruction: 'key-stores', 'endpoint-addition': 'endpoint-removal',
  'application-users': 'accounts', 'key-access': 'accounts', mechanisms: 'accounts',
}

const isRequired = (action) => known.policy.approvals.some((rule) => [action, parents[action]].includes(rule) || ['recovery-keys', 'mechanisms'].includes(action))
const tally = (approval) => `${approval.approvedBy.length} of ${approval.requiredApprovals ?? 1}`

/** Warns if taking these roles from one person leaves too few approvers. */
export function shortage(lost) {
  const rules = { administrator: ['endpoint-addition', 'application-users', 'key-access'], custodian: ['generate', 'import', 'recovery-keys', 'destruction', 'cards'] }
  const needed = (known.policy?.requiredApprovals ?? 1) + 1
  return lost.filter((role) => known.policy?.approvers?.[role] <= needed && rules[role].some(isRequired)).map((role) => notice('warn',
    `Without this ${role}, too few approvers are left: ${known.policy.approvers[role] - 1}, but a request and its approval need ${needed}.`))
}

function progress(approval) {
  const votes = approval.approvedBy?.length > 0 && `${tally(approval)}, by ${approval.approvedBy.join(', ')}`
  return approval.notBefore ? [votes && `${votes}. `, 'Too few approvers: delayed until ', time(approval.notBefore)] : votes
}

const title = (approval) => actions[approval.action] ?? approval.action

/** How many others ask for this person's answer. */
export function waitingApprovals() {
  return known.approvals.filter((each) => each.state === 'waiting' && each.requestedBy !== state.me?.name).length
}

async function load() {
  try {
    known.approvals = list(await read('/v1/approvals'), 'approvals') ?? []
    known.problem = null
  } catch (problem) {
    known.isThere = !(problem instanceof Problem && problem.status === 404)
    known.problem = problem
  }
  changed()
}

everySecond(() => {
  seconds += 1
  if (state.me && may(...readers) && known.isThere && seconds % pause === 0) load()
})

export function loadPolicy() {
  read('/v1/policy?details=true').then((policy) => {
    known.policy = policy
    changed()
  }, () => {})
}

export const approvals = {
  title: 'Approvals',
  roles: readers,
  refresh: loadPolicy,
  tools: () => known.isThere && h('button', { onclick: changePolicy, disabled: !known.policy || !may('administrator') }, 'Change policy'),
  enter: () => {
    load()
    loadPolicy()
  },
  draw: () => {
    if (!known.isThere) return notice('warn', 'This node does not support approvals. Upgrade all nodes to use them.')
    return [
      h('p', { class: 'lead' }, known.policy?.approvals?.length
        ? `Approvals per request: ${known.policy.requiredApprovals ?? 1}. Required for: ${Object.keys(actions).filter(isRequired).map((action) => actions[action]).join('; ')}.`
        : 'Dual control is off.'),
      refusal(known.problem),
      panel('Requests for approval', null, table('Requests for approval', [
        { title: 'Action', kind: 'wide', cell: (each) => explained(h('strong', {}, title(each)), each.subject) },
        { title: 'Requested by', cell: (each) => explained(each.requestedBy, time(each.requestedAt)) },
        { title: 'State', cell: (each) => explained(mark(each.state), progress(each)) },
        { title: 'Id', kind: 'wide', cell: (each) => h('code', {}, each.id) },
        { title: 'Actions', kind: 'actions', cell: answers },
      ], known.approvals, { key: (each) => each.id, empty: 'No approval requests.' })),
    ]
  },
}

function changePolicy() {
  const required = known.policy.requiredApprovals ?? 1
  requestDialog({
    title: 'What needs approval', path: '/v1/policy', answer: 'Change',
    content: [
      Object.entries(actions).map(([action, text]) => choice('checkbox', action, 'yes',
        parents[action] ? `${text} (included in ‘${actions[parents[action]]}’)` : text, { checked: known.policy.approvals.includes(action) })),
      field('Approvals per request', 'requiredApprovals', {
        type: 'number', min: 1, max: 8, required: true, value: String(required), hint: 'Besides the requester.',
      }),
    ],
    body: (form) => ({
      approvals: Object.keys(actions).filter((action) => form[action]),
      requiredApprovals: Number(form.requiredApprovals) === required ? undefined : Number(form.requiredApprovals),
    }),
    done: () => {
      loadPolicy()
      return 'The policy has been changed.'
    },
  })
}

/** Whoever asked finds the request again here, also after a reload or at another machine. */
function carryOut(approval) {
  const { path, body } = approval.request
  requestDialog({
    title: title(approval), path, id: approval.id, answer: 'Execute', body: () => (body ? JSON.parse(body) : undefined),
    content: h('p', {}, 'The approved request will be executed unchanged: ', h('strong', {}, approval.subject ?? ''),
      ' ', body && h('code', {}, body)),
    isSecret: path.endsWith('/tokens'),
    done: (answer) => {
      load()
      if (!path.endsWith('/tokens')) return 'Done.'
      const isLink = JSON.parse(body).comment === 'sign-in link'
      return ['This is shown once: ', secret('new-token', isLink ? `${location.origin}/console#/sign-in?token=${answer.token}` : answer.token)]
    },
  })
}

function answers(approval) {
  if (approval.state === 'approved' && approval.requestedBy === state.me.name) {
    if (isUnderWay(approval.id)) return h('span', { class: 'quiet' }, 'executing')
    return approval.request ? rowButton('Execute', title(approval), () => carryOut(approval), { kind: 'main' })
      : h('span', { class: 'quiet' }, 'Submit the request again. It contained a secret and was not stored.')
  }
  if (approval.state !== 'waiting') return null
  if (!may('administrator', 'custodian')) return null
  if (approval.requestedBy === state.me.name) return h('span', { class: 'quiet' }, 'awaiting another approver')
  if (approval.approvedBy.includes(state.me.name)) return h('span', { class: 'quiet' }, 'awaiting more approvals')
  const answer = (verb, text, kind) => rowButton(text, `${title(approval)} ${approval.subject ?? ''}`, () => requestDialog({
    title: `${text} this?`, path: `/v1/approvals/${approval.id}/${verb}`, answer: text, kind,
    content: [
      h('p', {}, `${approval.requestedBy} requests: `, h('strong', {}, approval.subject || title(approval))),
      approval.warnings?.map((warning) => notice('warn', `Warning: ${warning}.`)),
    ],
    done: (decided) => {
      load()
      if (decided.state === 'waiting') return `Approved. It has ${tally(decided)} approvals.`
      return verb === 'approve' ? `Approved. ${approval.requestedBy} can now execute the request.` : 'Refused.'
    },
  }), { kind })
  return [answer('approve', 'Approve', 'main'), answer('refuse', 'Refuse', 'danger')]
}
