// A dialog that asks for a change: first what is to happen, then how it goes. Closing it leaves the request to itself;
// it is found again under Requests.

import { coversEarlierAttempts } from './cluster.js'
import { obstacle } from './conditions.js'
import { closing, open } from './dialog.js'
import { h } from './dom.js'
import { notice, progress, refusal, values } from './parts.js'
import { cancel, operation, request } from './requests.js'
import { changed } from './state.js'
import { fieldOf } from './words.js'

/**
 * Opens the dialog. `body` makes the request's body of the form's values; `done` makes a sentence of the answer; `confirm`, if
 * given, asks a last question about the form's values: `{ title, content, answer }`; `follow` shows more of how it goes. A secret
 * answer is gone with the dialog. With an `id`, it is that request once more. A refusal leads back to the form as it was filled in.
 */
export function requestDialog({
  title, path, content, answer, kind = 'main', body = (form) => form, done, confirm, follow, large, isSecret = false, id,
}) {
  let asked = null
  let form = null
  let refused = null
  // Submitting the form again must not duplicate a change that may still take effect.
  let unresolvedID
  // The node has named what would stop working. Submitting the form again confirms that.
  const isConfirming = () => refused?.code === 'confirmation-needed'
  const start = (element) => {
    asked = request(title, isConfirming() ? `${path}?confirm=true` : path, body(form), { done, id: id ?? unresolvedID })
    asked.ended.then(() => {
      if (asked.state !== 'failed' || asked.approval) return
      refused = asked.problem
      unresolvedID = coversEarlierAttempts(refused) ? undefined : asked.id
      asked = form = null
      changed()
      // Once the form is there again.
      requestAnimationFrame(() => requestAnimationFrame(() => fieldOf(refused, element)?.focus()))
    })
  }
  return open((dialog) => {
    const question = form && !asked && confirm?.(form)
    const isForm = !asked && !question
    return {
      title: question ? question.title : title,
      content: [
        isForm && (isConfirming() ? notice('warn', h('p', {}, refused.message)) : refusal(refused) || obstacle(path)),
        // It stays there while it is not seen, with all that was typed.
        h('div', { key: 'form', hidden: !isForm }, typeof content === 'function' ? content() : content),
        question && h('div', { key: 'confirm' }, question.content),
        asked && course(asked, follow),
      ],
      answers: asked ? closing(dialog, asked.state === 'done' || asked.state === 'failed' ? 'Close' : 'Close and continue in the background')
        : question ? [closing(dialog, 'No'), h('button', { class: 'danger', key: 'yes' }, question.answer ?? 'Yes')]
          : [closing(dialog), h('button', { class: isConfirming() ? 'danger' : kind, key: 'answer' }, isConfirming() ? `${answer} anyway` : answer)],
      submit: (element) => {
        if (asked) return
        if (!question) form = values(element)
        if (question || !confirm) start(element)
        changed()
      },
    }
  }, {
    large,
    closed: () => {
      if (isSecret && asked?.state === 'done') asked.message = 'Done. The response cannot be shown again.'
    },
  })
}

/** How a request goes, for people. */
export function course(asked, follow) {
  const work = operation(asked)
  return h('div', { key: 'course', 'aria-live': 'polite' },
    asked.state === 'running' && [
      h('p', {}, follow?.(asked, work) ?? 'In progress…'),
      work?.progress ? progress(asked.title, work.progress.done, work.progress.total) : progress(asked.title),
    ],
    asked.state === 'done' && notice('good', h('p', {}, asked.message)),
    asked.note && notice('warn', h('p', {}, asked.note)),
    asked.state === 'failed' && refusal(asked.problem),
    h('p', { class: 'quiet' }, 'Request ', h('code', {}, asked.id), ' ',
      ['running', 'waiting'].includes(asked.state) && h('button', { type: 'button', class: 'small', onclick: () => cancel(asked) }, 'Cancel request')))
}
