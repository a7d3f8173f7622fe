// Importing and exporting card lists. A node parses the file with the same code as the command line and returns a
// preview, with the requests that register the new cards.

import { change, readFile, withParameters } from './cluster.js'
import { closing, open } from './dialog.js'
import { h } from './dom.js'
import { count, several } from './format.js'
import { choice, field, notice, progress, refusal, table, values } from './parts.js'
import { changed } from './state.js'

const fileBytes = 4 << 20
const previewRows = 20
const encodings = ['windows-1250', 'windows-1251', 'windows-1252', 'windows-1253', 'windows-1254', 'iso-8859-1', 'iso-8859-2', 'shift-jis']

/**
 * Runs one step of a dialog and keeps its error.
 * @param {{ isBusy: boolean, problem: ?Error }} job
 * @param {() => Promise<void>} step
 */
async function run(job, step) {
  if (job.isBusy) return
  Object.assign(job, { isBusy: true, problem: null })
  changed()
  await step().catch((problem) => { job.problem = problem })
  Object.assign(job, { isBusy: false })
  changed()
}

/**
 * Opens the import dialog.
 * @param {{ name: string }[]} types
 * @param {() => object} keyField draws the choice of the cards' current key
 * @param {() => void} imported
 */
export function importList(types, keyField, imported) {
  const job = { file: null, preview: null, sent: 0, isDone: false, isBusy: false, problem: null }
  const apply = async () => {
    // After a failure, the import continues with the request that failed.
    for (const request of job.preview.requests.slice(job.sent)) {
      await change('/v1/credentials', request)
      job.sent += 1
      changed()
    }
    job.isDone = true
    imported()
  }
  const back = () => {
    Object.assign(job, { preview: null, sent: 0 })
    changed()
  }
  open((dialog) => {
    const { preview, isBusy } = job
    const title = 'Import a list'
    if (job.isDone) return { title, content: notice('good', `Registered ${several(preview.added, 'card')}.`), answers: closing(dialog, 'Close') }
    const isValid = preview?.problems.length === 0
    return {
      title,
      content: [
        refusal(job.problem),
        preview && !isValid && notice('bad', h('p', {}, 'Nothing was imported. Correct the file, or adjust the file options.'),
          preview.problems.slice(0, previewRows).map((text) => h('p', {}, text.replace(/ \(--[^)]*\)/g, ''))),
          preview.problems.length > previewRows && h('p', {}, 'Further rows are invalid.')),
        h('div', { key: 'form', hidden: isValid }, importForm(job, types, keyField)),
        isValid && h('div', { key: 'preview' }, summary(preview)),
        isBusy && progress(title, job.sent, isValid ? preview.requests.length : undefined),
      ],
      answers: [
        closing(dialog, isBusy ? 'Close' : 'Cancel'),
        isValid && h('button', { type: 'button', key: 'back', disabled: isBusy, onclick: back }, 'Back'),
        h('button', { class: 'main', key: isValid ? 'import' : 'preview', disabled: isBusy || (isValid && preview.added === 0) },
          isValid ? `Register ${several(preview.added, 'card')}` : 'Preview'),
      ],
      submit: (form) => run(job, isValid ? apply : async () => { Object.assign(job, { preview: await requestPreview(job.file, values(form)) }) }),
    }
  }, { large: true })
}

/**
 * @param {{ file: ?File }} job
 * @param {{ name: string }[]} types
 * @param {() => object} keyField
 */
function importForm(job, types, keyField) {
  return [
    // Unnamed, because `values` reads only text.
    field('File', undefined, {
      id: 'list-file', type: 'file', required: true, onchange: ({ target }) => { job.file = target.files[0] },
      hint: 'CSV or .xlsx, up to 4 MiB and 20,000 rows. Columns: serial, and optionally holder, note, states, type and key.',
    }),
    field('Type', 'type', { control: 'select', options: types.map(({ name }) => [name, name]) }),
    keyField(),
    h('details', {}, h('summary', {}, 'File options'),
      h('div', { class: 'pair' },
        field('Serial column', 'serial', { hint: 'A heading or, without a header, a number.' }),
        field('Holder column', 'holder'),
        field('Columns to ignore', 'ignore', { hint: 'For example: Type, Key' }),
        field('Sheet', 'sheet'),
        field('Encoding', 'encoding', { control: 'select', options: [['', 'UTF-8 or UTF-16'], ...encodings.map((name) => [name, name])] })),
      choice('checkbox', 'noHeader', 'yes', 'The list has no header'),
      choice('checkbox', 'mixedLengths', 'yes', 'Allow serial numbers of different lengths')),
  ]
}

/**
 * @param {File} file
 * @param {Record<string, string>} form
 */
async function requestPreview(file, { type, key, serial, holder, ignore, sheet, encoding, noHeader, mixedLengths }) {
  if (file.size > fileBytes) throw new Error('The file is larger than 4 MiB. Split it, or use the command line.')
  const buffer = await file.arrayBuffer().catch(() => { throw new Error('The file cannot be read or has changed. Select it again.') })
  const content = btoa(Array.from(new Uint8Array(buffer), (byte) => String.fromCharCode(byte)).join(''))
  return change('/v1/credential-lists/preview', {
    name: file.name, content, type, key, sheet, encoding, columns: { serial, holder }, ignoreColumns: ignore?.split(/[,;]/),
    noHeader: Boolean(noHeader), mixedLengths: Boolean(mixedLengths),
  })
}

/** @param {{ added: number, present: number, differingSerials: string[], unusedColumns: string[], requests: object[] }} preview */
function summary({ added, present, differingSerials, unusedColumns, requests }) {
  const cards = requests.slice(0, previewRows).flatMap((request) => request.credentials.map((card) => ({ ...request, ...card })))
  return [
    h('p', {}, `${several(added, 'card')} to register, ${count(present)} already registered.`),
    differingSerials.length > 0 && notice('warn', `${several(differingSerials.length, 'card')} skipped (registered with different values): `,
      differingSerials.slice(0, previewRows).join(', '), differingSerials.length > previewRows && ', …'),
    unusedColumns.length > 0 && h('p', { class: 'quiet' }, `Columns that are not read: ${unusedColumns.join(', ')}`),
    table('Cards to register', [
      { title: 'Serial number', kind: 'wide', cell: (card) => h('code', {}, card.serial) },
      { title: 'Type', cell: (card) => card.type },
      { title: 'Holder', kind: 'wide', cell: (card) => card.holder ?? '–' },
      { title: 'Key', cell: (card) => card.key },
      { title: 'Status', cell: (card) => card.status.join(', ') || '–' },
    ], cards.slice(0, previewRows), { empty: 'The list contains no new cards.' }),
    added > previewRows && h('p', { class: 'quiet' }, `The first ${previewRows} cards are shown.`),
  ]
}

/**
 * Opens the export dialog.
 * @param {Record<string, string>} filter the current search
 */
export function exportList(filter) {
  const job = { isBusy: false, problem: null }
  open((dialog) => ({
    title: 'Export cards',
    content: [
      refusal(job.problem),
      h('p', {}, `Exports ${Object.values(filter).some(Boolean) ? 'the cards that match the current search' : 'all cards'}, including retired ones.`),
      field('Format', 'format', { control: 'select', options: [['xlsx', 'Excel workbook (.xlsx)'], ['csv', 'CSV']] }),
      job.isBusy && progress('Export'),
    ],
    answers: [closing(dialog), h('button', { class: 'main', key: 'download', disabled: job.isBusy }, 'Download')],
    submit: (form) => run(job, async () => {
      const { format } = values(form)
      const href = URL.createObjectURL(await readFile(withParameters('/v1/credential-lists/export', { ...filter, format })))
      Object.assign(document.createElement('a'), { href, download: `cards.${format}` }).click()
      setTimeout(() => URL.revokeObjectURL(href), 60_000)
      dialog.close()
    }),
  }))
}
