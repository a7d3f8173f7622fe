// Repository – Smart cards: which have a key of an older master key ('Update needed'), by page; the search for one; and
// campaigns, which derive the new keys of many cards beforehand.

import { campaigns, loadCampaigns } from './campaigns.js'
import { cardPage, chosenCard, placeOf, refreshCard } from './card.js'
import { exportList, importList } from './card-lists.js'
import { read, withParameters } from './cluster.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { paged, turning } from './pages.js'
import { field, mark, panel, refusal, table, values } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { changed, remembered, state } from './state.js'

/** How many cards a page shows. */
const limit = 50
const campaignReaders = ['front-end', 'auditor']
const nothing = { serial: '', holder: '', type: '', state: '', masterKey: '' }
const filter = remembered(() => ({ ...nothing }))
const list = paged(async (place) => {
  const found = []
  let after = place
  for (let asked = 1; ; asked += 1) {
    const answer = await read(withParameters('/v1/credentials', { ...filter, limit: limit - found.length, after }))
    found.push(...answer.credentials)
    after = answer.next
    // A search looks at some thousand cards at a time, and says where it goes on.
    if (found.length === limit || after === undefined) return { ...answer, credentials: found, asked }
  }
})
const known = remembered(() => ({ types: [] }))

export const cards = {
  title: 'Smart cards',
  roles: ['front-end', 'help-desk', 'auditor'],
  enter: () => {
    loadTypes()
    list.first()
    if (may(...campaignReaders)) loadCampaigns()
  },
  refresh: () => {
    refreshCard()
    loadTypes()
    // What took a search through many thousand cards is not searched for again and again.
    if (list.answer?.asked === 1) list.refresh()
  },
  tools: () => !chosenCard() && h('div', {}, h('button', { onclick: () => exportList(filter) }, 'Export'), ' ', may('front-end') && [
    h('button', { onclick: define }, 'Define a type'), ' ',
    h('button', { onclick: () => importList(known.types, keyField, list.refresh), disabled: !known.types.length }, 'Import a list'), ' ',
    h('button', { class: 'main', onclick: register, disabled: !known.types.length }, 'Register a card'),
  ]),
  draw: () => chosenCard() ? cardPage(known.types) : [may(...campaignReaders) && campaigns(list.answer, known.types), repository()],
}

function loadTypes() {
  read('/v1/credential-types').then((answer) => {
    known.types = answer
    changed()
  }, () => {})
}

function repository() {
  const answer = list.answer
  return panel('Repository', [
    answer && h('span', { class: 'quiet' }, `${count(answer.inUse ?? 0)} in use, ${count(answer.updateNeeded ?? 0)} need an update`),
    turning(list, 'smart cards'),
  ], filters(), refusal(list.problem), answer ? table('Smart cards', [
    { title: 'Serial number', kind: 'wide', cell: (card) => h('a', { href: `#/smart-cards?card=${encodeURIComponent(placeOf(card))}` }, h('code', {}, card.serial)) },
    { title: 'Type', cell: (card) => card.type },
    { title: 'Holder', kind: 'wide', cell: (card) => card.holder || '–' },
    { title: 'Key ID', cell: (card) => card.masterKey?.replace(/^CMS MK /, '') ?? 'factory key' },
    { title: 'Status', kind: 'wide', cell: status },
    { title: 'Changed', cell: (card) => time(card.changedAt) },
  ], answer.credentials, {
    key: (card) => `${card.type}/${card.serial}`,
    empty: answer.inUse || Object.values(filter).some(Boolean) ? 'No matching cards.' : known.types.length ? 'No smart cards yet. Register the first one.' : 'No card types yet. Define the first one.',
  }) : h('p', { class: 'empty' }, 'Loading…'))
}

function status(card) {
  const words = card.status.filter((word) => word !== 'Update needed').join(', ')
  return [words || '–',
    card.updateNeeded && h('div', {}, mark('Update needed', 'warn')),
    card.update && h('span', { class: 'under' }, card.update.keyHandedOut
      ? `updating to ${card.update.masterKey}` : `new key ready (${card.update.masterKey})`),
    card.stuck && h('div', {}, mark('Authentication suspended', 'bad'))]
}

function filters() {
  const options = (first, all) => [['', first], ...all.map((each) => [each, each])]
  return h('form', {
    class: 'filters', role: 'search', 'aria-label': 'Smart cards', key: 'filters',
    onsubmit: (event) => {
      event.preventDefault()
      Object.assign(filter, nothing, values(event.target))
      list.first()
    },
  },
  field('Serial number', 'serial', { type: 'search', id: 'search-serial', placeholder: 'Full or partial' }),
  field('Holder', 'holder', { type: 'search', id: 'search-holder', placeholder: 'Full or partial' }),
  field('Type', 'type', { control: 'select', id: 'search-type', options: options('All', known.types.map((type) => type.name)) }),
  field('Status', 'state', {
    control: 'select', options: options('All', ['Update needed', 'Update under way', 'Assigned', 'Issued', 'Initiated', 'Retired']),
  }),
  field('Master key', 'masterKey', { control: 'select', options: options('All', state.status.masterKeys.map((key) => key.label)) }),
  h('button', {}, list.isBusy ? 'Searching…' : 'Search'))
}

function define() {
  requestDialog({
    title: 'Define a card type', path: '/v1/credential-types', answer: 'Define',
    content: [
      field('Name', 'name', { required: true, maxlength: 32, pattern: '[A-Za-z0-9._\\-]+', hint: 'Letters, digits, dots and dashes, such as staff.' }),
      field('Kind', 'family', {
        control: 'select', options: [['minidriver', 'Minidriver cards'], ['yubikey', 'YubiKey'], ['piv', 'Other PIV cards']],
        hint: 'YubiKey: decimal serial numbers and AES-192 keys. Others: hexadecimal serial numbers and triple DES keys.',
      }),
    ],
    body: ({ name, family }) => family === 'yubikey' ? { name, family: 'piv', key: 'aes192', serials: 'decimal' } : { name, family },
    done: () => {
      loadTypes()
      return 'The type is defined. Its cards can be registered now.'
    },
  })
}

function keyField() {
  const keys = state.status.masterKeys.filter((key) => key.state === 'active').reverse()
  return field('Current key', 'key', {
    control: 'select', options: [['factory', 'Factory key (new cards)'], ...keys.map((key) => [key.label, `Derived from ${key.label}`])],
    hint: 'If this is wrong, authentication fails and the card loses a try.',
  })
}

function register() {
  requestDialog({
    title: 'Register a card', path: '/v1/credentials', answer: 'Register',
    content: [
      field('Type', 'type', { control: 'select', options: known.types.map((type) => [type.name, type.name]) }),
      field('Serial number', 'serial', { required: true, maxlength: 64, hint: 'As printed on the card or in the supplier’s list.' }),
      field('Holder', 'holder', { maxlength: 256 }),
      keyField(),
    ],
    body: ({ type, serial, holder, key }) => ({ type, key, credentials: [{ serial: serial.replace(/[\s:]/g, ''), ...(holder && { holder }) }] }),
    done: (answer) => {
      list.refresh()
      return answer.added ? 'The card is registered.' : 'The card was already registered and has not been changed.'
    },
  })
}
