// Update campaigns: the cluster derives the new keys of all cards that need one, so that each card's own update is
// quick.

import { read } from './cluster.js'
import { h } from './dom.js'
import { count, time } from './format.js'
import { explained, field, mark, panel, progress, refusal, rowButton, table } from './parts.js'
import { requestDialog } from './request-dialog.js'
import { may } from './session.js'
import { changed, everySecond, remembered, state } from './state.js'

const known = remembered(() => ({ list: [], problem: null }))

/** Asks which campaigns there are. */
export async function loadCampaigns() {
  try {
    Object.assign(known, { list: await read('/v1/credential-campaigns'), problem: null })
  } catch (problem) {
    known.problem = problem
  }
  changed()
}

everySecond(() => {
  if (state.me && location.hash.startsWith('#/smart-cards') && all().some((each) => each.state === 'running')) loadCampaigns()
})

/** The newest that is known of each, from the list or from an event. */
function all() {
  const campaigns = new Map(known.list.map((each) => [each.id, each]))
  for (const { campaign } of state.operations.values()) {
    const before = campaign && campaigns.get(campaign.id)
    if (campaign && !(before?.done + before?.failed > campaign.done + campaign.failed)) campaigns.set(campaign.id, campaign)
  }
  return [...campaigns.values()].sort((one, other) => other.startedAt.localeCompare(one.startedAt))
}

/** The campaigns, the newest first. */
export function campaigns(cards, types) {
  const isRunning = all().some((each) => each.state === 'running')
  return panel('Update campaigns', h('button', {
    class: 'small main', disabled: isRunning || !cards?.updateNeeded || !may('front-end'), onclick: () => start(cards, types),
  }, 'Start update campaign'), refusal(known.problem), table('Update campaigns', [
    { title: 'Started', cell: (each) => time(each.startedAt) },
    { title: 'New master key', cell: (each) => each.masterKey },
    { title: 'Cards', cell: (each) => each.type ?? 'all types' },
    { title: 'Progress', kind: 'wide', cell: (each) => explained(
      progress(`Campaign of ${each.startedAt}`, each.done + each.failed, each.total),
      `${count(each.done)} of ${count(each.total)}`, each.failed > 0 && `, ${count(each.failed)} failed: ${each.problem ?? ''}`) },
    { title: 'State', cell: (each) => mark(each.state) },
    { title: 'Actions', kind: 'actions', cell: (each) => each.state === 'running'
      && rowButton('Cancel', `the campaign for ${each.masterKey}`, () => cancel(each), { kind: 'danger', roles: ['front-end'] }) },
  ], all(), {
    key: (each) => each.id,
    empty: cards?.updateNeeded ? 'Cards need an update. A campaign derives their new keys in advance.' : 'No card needs an update.',
  }))
}

function start(cards, types) {
  requestDialog({
    title: 'Start update campaign', path: '/v1/credential-campaigns', answer: 'Start',
    content: [
      h('p', {}, `${count(cards.updateNeeded)} cards need an update. Their new keys are derived now; `
        + 'each card receives its key at its next update.'),
      field('Cards', 'type', { control: 'select', options: [['', 'All types'], ...types.map((type) => [type.name, type.name])] }),
    ],
    done: (campaign) => {
      loadCampaigns()
      return `The campaign for ${count(campaign?.total ?? 0)} cards has started.`
    },
  })
}

function cancel(campaign) {
  requestDialog({
    title: 'Cancel the campaign', path: `/v1/credential-campaigns/${campaign.id}/cancel`, answer: 'Cancel the campaign', kind: 'danger',
    content: h('p', {}, 'Prepared updates are kept. The remaining keys are derived when their cards are updated.'),
    done: () => {
      loadCampaigns()
      return 'The campaign has been cancelled.'
    },
  })
}
