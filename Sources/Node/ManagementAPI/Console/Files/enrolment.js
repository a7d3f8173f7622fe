// The first administrator of a new cluster: the leader keeps a one-time token in its state directory, which is changed
// into one that lasts. That is shown here once.

import { change } from './cluster.js'
import { h } from './dom.js'
import { field, notice, refusal, secret, values } from './parts.js'
import { signIn } from './session.js'
import { changed, remembered } from './state.js'
import { pastedToken, tokenProblem } from './words.js'

const enrolment = remembered(() => ({ issued: null, problem: null, isBusy: false }))

async function enrol(form) {
  const { enrolment: pasted, name } = values(form)
  const token = pastedToken(pasted)
  enrolment.problem = tokenProblem(token)
  enrolment.isBusy = !enrolment.problem
  changed()
  if (enrolment.problem) return
  try {
    enrolment.issued = await change('/v1/enrolments', { token, name })
  } catch (problem) {
    enrolment.problem = problem
  }
  enrolment.isBusy = false
  changed()
}

function goOn() {
  const { token } = enrolment.issued
  enrolment.issued = null
  signIn(token)
}

/** The part of the door for a cluster that has no administrator yet. */
export function enrolmentForm() {
  if (enrolment.issued) {
    return h('div', { key: 'issued' }, notice('good', h('p', {}, `${enrolment.issued.name} is the first administrator. `,
      'This token is shown once. Store it securely: ', secret('new-token', enrolment.issued.token))),
    h('button', { class: 'main', onclick: goOn }, 'I have saved it: sign in'))
  }
  return h('details', { key: 'enrolment' }, h('summary', {}, 'The cluster is new and has no administrator'),
    h('form', {
      onsubmit: (event) => {
        event.preventDefault()
        enrol(event.target)
      },
    },
    refusal(enrolment.problem),
    field('Enrolment token', 'enrolment', {
      type: 'password', required: true, hint: 'See the file enrolment-token in the leader’s state directory.',
    }),
    field('Your name', 'name', { required: true, maxlength: 64 }),
    h('button', { disabled: enrolment.isBusy }, 'Create administrator')))
}
