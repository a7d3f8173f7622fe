// Control – Requests: what this page has asked for, so that nothing is lost when a dialog is closed.

import { h } from './dom.js'
import { time } from './format.js'
import { panel, table } from './parts.js'
import { course } from './request-dialog.js'
import { requests } from './requests.js'

export const requestsPage = {
  title: 'Requests',
  draw: () => [
    h('p', { class: 'lead' }, 'Requests sent from this page. A request continues after its dialog is closed '
      + 'and across node failures and elections, until you close this page.'),
    panel('Requests from this page', null, table('Requests from this page', [
      { title: 'Started', cell: (request) => time(new Date(request.since).toISOString()) },
      { title: 'Action', kind: 'wide', cell: (request) => h('strong', {}, request.title) },
      { title: 'Status', kind: 'wide', cell: (request) => course(request) },
    ], requests, { key: (request) => request.id, empty: 'No requests yet.' })),
  ],
}
