// The door: for those whose browser shows no certificate that the cluster knows.

import { h } from './dom.js'
import { enrolmentForm } from './enrolment.js'
import { field, refusal, values } from './parts.js'
import { door, signIn } from './session.js'

/** The page before signing in. */
export function signInPage() {
  return h('main', { class: 'door', key: 'door' }, h('div', { class: 'panel' },
    h('h1', {}, 'HSMCluster'),
    door.isBusy ? h('p', { role: 'status' }, 'Signing in…') : h('form', {
      key: 'form',
      onsubmit: (event) => {
        event.preventDefault()
        signIn(values(event.target).token ?? '')
      },
    },
    refusal(door.problem),
    h('p', {}, 'The browser presented no valid client certificate. Sign in with a token instead.'),
    field('Token', 'token', {
      type: 'password', required: true, once: (element) => element.focus(),
      hint: 'An administrator can issue one under Accounts, or with: hsmcluster accounts token NAME. '
        + 'This tab keeps it until you sign out or close the tab.',
    }),
    h('button', { class: 'main' }, 'Sign in')),
    !door.isBusy && enrolmentForm()))
}
