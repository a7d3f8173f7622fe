// Adds a connection as the seed does: a template for the HSM's vendor, whose module the node finds by itself, a slot
// from the list, and the PIN. The PIN itself is never typed in here: the nodes read it from a place of their own.

import { finished, steps } from './check-connection.js'
import { Problem, read } from './cluster.js'
import { h } from './dom.js'
import { choice, explained, field, notice, refusal, rowButton, table, values } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { approvedChange } from './requests.js'
import { changed } from './state.js'

/** Opens the dialog. */
export function addConnection() {
  const found = { templates: null, template: null, slots: null, problem: null, token: '', module: '', check: null, refused: null }
  read('/v1/connections/templates').then((templates) => {
    found.templates = templates
  }, (error) => {
    // A node without templates: everything is typed in.
    found.templates = []
    if (!(error instanceof Problem && error.status === 404)) found.problem = error
  }).finally(changed)
  requestDialog({
    title: 'Add connection', path: '/v1/endpoints', answer: 'Add', large: true, content: () => form(found), body,
    done: (endpoint) => `${endpoint?.name ?? 'The endpoint'} has been added. ${found.check?.passed
      ? 'It enters service after the master keys are replicated to it.' : 'See Connections for its status.'}`,
    follow: () => 'Opening the token on the nodes…',
  })
}

function body(form) {
  const { name, module, token, pinKind, pin, variable, value, weight, priority, vendor, nodes, site } = form
  return {
    name, module, token, pin: { [pinKind]: pin }, vendor, weight: Number(weight ?? 1), priority: Number(priority ?? 0),
    ...(nodes && { nodes: nodes.split(',').map(Number) }),
    ...(site && { site }),
    ...(variable && { environment: { [variable]: value ?? '' } }),
  }
}

function form(found) {
  const template = found.template
  return [
    field('HSM', 'vendor', {
      control: 'select', options: [['', 'Other'], ...(found.templates ?? []).map((each) =>
        [each.name, each.title + (each.found ? '' : ' – its module is not on this node')])],
      onchange: (event) => choose(found, event.target.value), hint: template?.note ?? 'A template fills in the module path.',
    }),
    h('div', { class: 'pair', key: 'names' },
      field('Template name', 'name', {
        required: true, pattern: '[a-z0-9\\-]{1,32}', placeholder: 'hsm-d', hint: 'The endpoint name: lower-case letters, digits and hyphens.',
      }),
      field('PKCS#11 module', 'module', {
        required: true, value: found.module, placeholder: '/usr/lib/…/lib….so', hint: 'The same path on every node.',
      })),
    h('div', { class: 'pair', key: 'variables' },
      field('Environment variable', 'variable', { value: template?.configurationVariable ?? '', placeholder: 'SOFTHSM2_CONF' }),
      field('Variable value', 'value', { placeholder: '/etc/softhsm2.conf' })),
    h('div', { key: 'slots', class: 'slots' }, h('button', { type: 'button', onclick: (event) => scan(found, event.target.form) },
      found.isScanning ? 'Scanning…' : 'List the slots'), refusal(found.problem), slots(found)),
    field('Token', 'token', {
      required: true, value: found.token, placeholder: 'pkcs11:token=…', hint: 'Select a token from the list, or enter a PKCS#11 URI.',
    }),
    h('div', { class: 'pair', key: 'pin' },
      field('PIN source', 'pinKind', {
        control: 'select',
        options: [['file', 'a file'], ['credential', 'a systemd credential'], ['environment', 'an environment variable']],
      }),
      field('Source path or name', 'pin', {
        required: true, placeholder: '/etc/hsmcluster/hsm-d.pin', hint: 'On every node. The PIN itself is never sent.',
      })),
    h('div', { class: 'pair', key: 'placement' },
      field('Nodes', 'nodes', { pattern: '[0-9]+( *, *[0-9]+)*', placeholder: '1, 2', hint: 'Empty: all except witnesses.' }),
      field('Site', 'site', { hint: 'Empty: the site of its nodes.' })),
    h('div', { class: 'pair', key: 'share' },
      field('Weight', 'weight', { type: 'number', min: 1, max: 1000, value: '1' }),
      field('Priority', 'priority', { type: 'number', min: 0, max: 127, value: '0', hint: 'Lower values are preferred.' })),
    checking(found),
  ]
}

/** What would come of the connection, before there is one. */
function checking(found) {
  const isPINWrong = found.check?.steps.some((step) => step.name === 'login' && step.outcome === 'failed')
  return h('div', { key: 'check' },
    isPINWrong && choice('checkbox', 'corrected', 'yes', 'The PIN has been corrected on every node: allow one more attempt'),
    h('button', { type: 'button', disabled: found.isChecking, onclick: (event) => check(found, event.target.form) },
      found.isChecking ? 'Checking…' : 'Check connection'),
    found.isChecking && found.progress && h('p', { class: 'quiet', role: 'status' }, `${found.progress}…`),
    h('div', { 'aria-live': 'polite', id: 'checked' }, refusal(found.refused), found.check && [
      found.check.passed ? notice('good', 'Server connection successfully established.')
        : notice('bad', 'The connection check failed.'),
      steps(found.check),
    ]))
}

async function check(found, element) {
  if (!element.reportValidity()) return
  const form = values(element)
  Object.assign(found, { isChecking: true, progress: null, check: null, refused: null })
  changed()
  try {
    const trial = { ...body(form), pinCorrected: form.corrected === 'yes' }
    const waiting = (id) => Object.assign(found, { refused: waitingFor(id) })
    found.check = await finished((job) => approvedChange(`/v1/endpoints/check?job=${job}`, trial, waiting, job),
      (progress) => Object.assign(found, { progress, refused: null }))
    found.refused = null
  } catch (error) {
    found.refused = error
  }
  found.isChecking = false
  changed()
  // Once it is drawn: it may be longer than the dialog.
  requestAnimationFrame(() => requestAnimationFrame(() => document.getElementById('checked')?.scrollIntoView({ block: 'nearest' })))
}

const waitingFor = (id) => ({ title: 'Waiting for approval', message: `Approvers find it under Approvals as ${id}.`, whatToDo: '' })

function choose(found, name) {
  found.template = found.templates.find((each) => each.name === name) ?? null
  found.module = found.template?.found ?? ''
  found.slots = null
  changed()
}

async function scan(found, form) {
  const { module, variable, value } = values(form)
  Object.assign(found, { isScanning: true, problem: null })
  changed()
  try {
    const environment = variable ? { [variable]: value ?? '' } : {}
    const answer = await approvedChange('/v1/connections/scan', { module: module ?? '', environment },
      (id) => Object.assign(found, { problem: waitingFor(id) }))
    found.problem = null
    found.slots = answer.slots
    // What the module did not manage is an answer, too.
    if (answer.error) found.problem = { title: 'The module cannot be used', message: `${answer.error}.` }
  } catch (error) {
    found.problem = error
  }
  found.isScanning = false
  changed()
}

function slots(found) {
  if (!found.slots) return null
  const usable = found.slots.filter((slot) => slot.uri)
  if (usable.length === 0) return notice('warn', 'The module has no initialized token.')
  return table('Slots', [
    { title: 'Slot', cell: (slot) => h('code', {}, `[${slot.id.toString(16).padStart(8, '0')}]`) },
    { title: 'Token', kind: 'wide', cell: (slot) => explained(slot.label, slot.serialNumber) },
    { title: 'Remark', kind: 'wide', cell: remark },
    { title: 'Choice', kind: 'actions', cell: (slot) => rowButton(found.token === slot.uri ? 'Chosen:' : 'Use', slot.label, () => {
      found.token = slot.uri
      changed()
    }) },
  ], usable, { key: (slot) => slot.id, chosen: (slot) => found.token === slot.uri })
}

function remark(slot) {
  if (slot.sameTokenAs !== undefined) return `the same token as in slot ${slot.sameTokenAs}: one endpoint`
  return slot.abilities ?? '–'
}
