// One smart card: what is known of it, and what the help desk does with it.

import { change as post, read } from './cluster.js'
import { closing, open } from './dialog.js'
import { h } from './dom.js'
import { time } from './format.js'
import { choice, explained, field, mark, notice, panel, refusal, rowButton, secret, table, values } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { changed, remembered } from './state.js'

const shown = remembered(() => ({ place: null, card: null, history: [], problem: null }))
const editors = ['front-end']
const helpDesk = ['front-end', 'help-desk']
/** What people set; the rest follows from the card's keys. */
const settable = ['Assigned', 'Cert enrolled', 'Issued']

/** Where a card's page is. */
export function placeOf(card) {
  return `${encodeURIComponent(card.type)}/${encodeURIComponent(card.serial)}`
}

/** The place of the card that the address names; null for the whole repository. */
export function chosenCard() {
  return new URLSearchParams(location.hash.split('?')[1]).get('card')
}

async function load() {
  const place = chosenCard()
  try {
    const [card, history] = await Promise.all([read(`/v1/credentials/${place}`), read(`/v1/credentials/${place}/history`)])
    if (place === chosenCard()) Object.assign(shown, { place, card, history, problem: null })
  } catch (problem) {
    Object.assign(shown, { place, card: null, problem })
  }
  changed()
}

/** Asks for the card again, if one is shown. */
export function refreshCard() {
  if (chosenCard()) load()
}

/** The page of the chosen card. */
export function cardPage(types) {
  if (shown.place !== chosenCard()) {
    Object.assign(shown, { place: chosenCard(), card: null, history: [], problem: null })
    load()
  }
  const { card, problem } = shown
  return [
    h('p', {}, h('a', { href: '#/smart-cards' }, '← All smart cards')), refusal(problem),
    !card && !problem && h('p', { class: 'quiet' }, 'Loading…'),
    card && panel(`${card.type} ${card.serial}`, null, h('div', { class: 'body' }, advice(card), facts(card),
      actions(card, types.find((type) => type.name === card.type)?.family))),
    card && panel('History', null, history(card)),
  ]
}

/** What the audit says of a card, in the words of this page. */
const deeds = {
  register: 'Registered', remove: 'Removed', change: 'Record changed', update: 'Update started', answer: 'Response computed',
  outcome: 'Authentication result', 'new-key': 'New key released', abandon: 'Update cancelled', release: 'Update cancelled',
  'try-again': 'Further attempts allowed', ticket: 'Update ticket issued', reset: 'Reset to the factory key started',
  'correct-key': 'Recorded key corrected', algorithm: 'Algorithm read from the card', 'key-taken': 'New key stored on the card',
  'key-not-taken': 'New key not stored on the card',
}

function history(card) {
  const deed = ({ action, subject }) => explained(deeds[action.replace('credential.', '')] ?? action,
    subject.replace(`${card.type}/${card.serial}`, '').replace(/^[:,] /, ''))
  return table('History', [
    { title: 'When', cell: (event) => time(event.at, { seconds: true }) },
    { title: 'Who', cell: (event) => event.actor },
    { title: 'Action', kind: 'wide', cell: deed },
    { title: 'Outcome', cell: (event) => mark(event.outcome, event.outcome === 'done' ? 'good' : 'bad') },
  ], shown.history, { empty: 'The audit log has no records for this card.' })
}

function advice(card) {
  if (card.stuck) {
    return notice('bad', 'Authentication is suspended after rejected or unconfirmed responses, so that the card does not block. '
      + 'Check its retry counter. If it has tries left, select “Allow more attempts”.')
  }
  if (card.update?.keyHandedOut) return notice('warn', `The card may already have its new key (${card.update.masterKey}). Resume its update.`)
  if (card.update) return notice('warn', `A new key (${card.update.masterKey}) is ready for it. Update the card.`)
  return card.updateNeeded && notice('warn', 'The card uses an older master key or algorithm. Update it in a reader, or issue a ticket.')
}

function facts(card) {
  const fact = (title, text) => h('div', { key: title }, h('dt', {}, title), h('dd', {}, text))
  return h('dl', { class: 'facts-of' },
    fact('Holder', card.holder || '–'), fact('Note', card.note || '–'),
    fact('Status', card.status.join(', ') || '–'),
    fact('Key', card.masterKey ? `${card.masterKey}${card.method ? `, ${card.method}` : ''}` : 'Factory key'), fact('Algorithm', card.key ?? '–'),
    fact('Unconfirmed attempts', card.openAnswers), fact('Registered', time(card.registeredAt)), fact('Changed', time(card.changedAt)))
}

function actions(card, family) {
  if (card.status.includes('Retired')) return h('p', {}, mark('retired', 'none'))
  const button = (text, act, roles, kind) => may(...roles) && rowButton(text, `${card.type} ${card.serial}`, () => act(card), { kind })
  return [h('p', {},
    button('Change', change, editors),
    family === 'minidriver' && !card.stuck && button('Unblock by telephone', unblock, helpDesk),
    (card.updateNeeded || card.update || !card.masterKey) && button('Issue an update ticket', issueTicket, helpDesk),
    card.stuck && button('Allow more attempts', tryAgain, helpDesk),
    card.update && !card.update.keyHandedOut && button('Cancel the update', abandon, editors),
    button('Retire', retire, editors, 'danger')),
  family === 'piv' && h('p', { class: 'quiet' }, 'The PIN of a PIV card is unblocked with its PUK.')]
}

const path = (card, verb) => `/v1/credentials/${placeOf(card)}/${verb}`

function saying(text) {
  return (answer) => {
    load()
    return typeof text === 'function' ? text(answer) : text
  }
}

function change(card) {
  requestDialog({
    title: `Change ${card.serial}`, path: path(card, 'change'), answer: 'Change',
    content: [
      field('Holder', 'holder', { value: card.holder, maxlength: 256 }),
      field('Note', 'note', { value: card.note ?? '', maxlength: 200 }),
      h('fieldset', { key: 'status' }, h('legend', {}, 'Status'),
        settable.map((status) => choice('checkbox', status, 'yes', status, { checked: card.status.includes(status) }))),
    ],
    body: (form) => ({
      holder: form.holder ?? '', note: form.note ?? '', add: settable.filter((each) => form[each] && !card.status.includes(each)),
      remove: settable.filter((each) => !form[each] && card.status.includes(each)),
    }),
    done: saying('The card’s record has been changed.'),
  })
}

/** One dialog for the whole call. After a rejected response it returns to the challenge while the cluster allows that. */
function unblock(card) {
  const call = { response: null, result: null, problem: null, isBusy: false }
  const send = async (verb, body, next) => {
    if (call.isBusy) return
    Object.assign(call, { isBusy: true, problem: null })
    changed()
    try {
      Object.assign(call, next(await post(path(card, verb), body)))
    } catch (problem) {
      call.problem = problem
    }
    call.isBusy = false
    changed()
    load()
  }
  const reportButton = (text, accepted) => h('button', {
    type: 'button', key: text, class: accepted && 'main', disabled: call.isBusy,
    onclick: () => send('outcomes', { attempt: call.response.attempt, accepted },
      ({ stuck }) => ({ response: null, result: accepted ? 'accepted' : stuck ? 'suspended' : 'retry' })),
  }, text)
  const title = `Unblock ${card.serial}`
  open((dialog) => {
    if (call.response) {
      const digits = call.response.response.toUpperCase().replace(/(.{4})(?=.)/g, '$1 ')
      return {
        title, answers: [closing(dialog, 'Close'), reportButton('The card rejected it', false), reportButton('The card accepted it', true)],
        content: [refusal(call.problem), h('p', { key: 'response' }, 'Read out this response: ', secret('card-answer', digits))],
      }
    }
    if (call.result === 'accepted' || call.result === 'suspended') {
      return {
        title, answers: closing(dialog, 'Close'),
        content: call.result === 'accepted' ? notice('good', 'The card is unblocked.') : advice({ stuck: true }),
      }
    }
    return {
      title, answers: [closing(dialog), h('button', { class: 'main', key: 'compute', disabled: call.isBusy }, 'Compute the response')],
      content: [
        refusal(call.problem),
        call.result === 'retry' && notice('warn', 'A digit may have been misheard. Ask for a new challenge and try again.'),
        h('p', {}, 'The cardholder selects the unblock option at the sign-in screen and reads out the challenge.'),
        field('Challenge', 'challenge', { required: true, pattern: '[0-9A-Fa-f \\-]{16,}', hint: 'Digits and letters from A to F. Read them back.' }),
        field('Tries left', 'triesLeft', { type: 'number', min: 0, max: 255, hint: 'Optional: the retry counter of the administration key.' }),
      ],
      submit: (form) => {
        const { challenge = '', triesLeft } = values(form)
        send('challenges', { challenge: challenge.replace(/[ -]/g, ''), manual: true, triesLeft: triesLeft && Number(triesLeft) },
          (response) => ({ response }))
      },
    }
  })
}

function issueTicket(card) {
  requestDialog({
    title: `Update ticket for ${card.serial}`, path: path(card, 'tickets'), answer: 'Issue',
    content: [
      h('p', {}, 'A ticket lets the cardholder update this card once, without an account.'),
      field('Valid for', 'seconds', { control: 'select', options: [[86_400, 'a day'], [604_800, 'a week'], [2_592_000, '30 days']] }),
    ],
    body: ({ seconds }) => ({ seconds: Number(seconds) }), isSecret: true,
    done: saying((answer) => [
      'The ticket is shown only once: ', secret('new-ticket', answer.ticket), ' It expires ', time(answer.expiresAt),
      '. The cardholder saves it in a file and runs ', h('code', {}, `hsmcluster cards update --ticket-file FILE --node ${location.origin} --ca ca.pem`),
    ]),
  })
}

function tryAgain(card) {
  requestDialog({
    title: `Allow more attempts for ${card.serial}`, path: path(card, 'try-again'), answer: 'Allow',
    content: field('Tries left', 'triesLeft', {
      type: 'number', min: 0, max: 255, required: true, hint: 'The vendor’s tool shows the retry counter. At least two tries are required.',
    }),
    body: ({ triesLeft }) => ({ triesLeft: Number(triesLeft) }), done: saying('Further attempts are allowed.'),
  })
}

function abandon(card) {
  requestDialog({
    title: `Cancel the update of ${card.serial}`, path: path(card, 'abandon'), answer: 'Cancel the update',
    content: h('p', {}, 'The card keeps its current key.'), done: saying('The update has been cancelled.'),
  })
}

function retire(card) {
  requestDialog({
    title: `Retire ${card.serial}`, path: path(card, 'change'), answer: 'Retire', kind: 'danger',
    content: h('p', {}, 'The card can no longer be updated or unblocked. This cannot be undone.'),
    body: () => ({ add: ['Retired'] }), done: saying('The card is retired.'),
  })
}
