// Refusals in the words of this console. The API's own advice names commands, which somebody at a browser does not
// have.

/** What to do about a refusal, by its code. */
const advice = {
  'not-enough-endpoints': 'Check the endpoints under Connections, then try again.',
  'derivation-failed': 'Check the HSMs under Connections.',
  'no-key-store': 'Add one under Operators.',
  'key-store-unfit': 'See the key store types under Operators.',
  'key-store-needed': 'Wait until Master keys shows enough verified replicas of them.',
  'master-key-unknown': 'See the labels under Master keys.',
  'label-taken': 'See the labels under Master keys.',
  'endpoint-unknown': 'See the names under Connections.',
  'endpoint-withdrawn': 'Enable it under Connections first.',
  'node-unknown': 'See the numbers under Nodes.',
  'membership-conflict': 'See the pending change under Nodes.',
  'transfer-failed': 'Choose a voter that is alive and up to date.',
  'credential-unknown': 'See the types and serial numbers under Smart cards.',
  'credential-conflict': 'See the types under Smart cards.',
  'credential-state': 'The card’s page shows the available actions.',
  'card-at-risk': 'Check the card’s retry counter, then select “Allow more attempts” on its page.',
  'approval-refused': 'See Approvals for details.',
  'approval-unknown': 'See the pending requests under Approvals.',
  'account-unknown': 'See the names under Accounts.',
  'account-exists': 'Change its roles instead.',
  'secret-shown': 'The response was lost when a node failed. Submit the request again, and revoke the first result.',
}

/** The field that a refusal is about, by its code. */
const fields = {
  'key-store-exists': 'name', 'endpoint-exists': 'name', 'endpoint-token-taken': 'token', 'account-exists': 'name',
  'unknown-algorithm': 'algorithm', 'enrolment-refused': 'enrolment',
}

/** What the reader can do about a problem; nothing where only a command would help. */
export function whatToDo(problem) {
  if (advice[problem.code]) return advice[problem.code]
  return (problem.whatToDo ?? '').split(/(?<=\.) /).filter((sentence) => !sentence.includes('hsmcluster ')).join(' ')
}

/** The field of a form that a problem is about, if it is about one. */
export function fieldOf(problem, form) {
  const names = [...form.elements].map((element) => element.name).filter(Boolean)
  const name = fields[problem.code] ?? names.find((each) => new RegExp(`\\b${each}\\b`, 'i').test(problem.message))
  return names.includes(name) ? form.elements[name] : undefined
}

const quotes = /[\s\u200B-\u200D\u2060\uFEFF"'`´‘’‚“”„«»‹›]/g

/** A token as it was made: what mail programs and word processors put around it is left out. */
export function pastedToken(text) {
  return (text ?? '').replace(quotes, '')
}

/** Why this cannot be a token; null when it can. */
export function tokenProblem(token) {
  if (/^hsmc_[0-9a-f]{64}$/i.test(token)) return null
  const message = !token.startsWith('hsmc_') ? 'A token begins with hsmc_.'
    : `A token has 64 digits and letters from a to f after hsmc_; this one has ${token.length - 5} characters there.`
  return { title: 'Invalid token format', message, whatToDo: 'Copy the complete token and try again.' }
}
