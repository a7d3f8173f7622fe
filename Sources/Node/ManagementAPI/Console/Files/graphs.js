// Usage of up to an hour, one curve for each series. The newest figures stand below as text.

import { h } from './dom.js'
import { count, latency } from './format.js'
import { kept, seriesBy } from './load.js'
import { panel } from './parts.js'

const size = { width: 600, height: 150, left: 52, bottom: 18, top: 8 }
/** There are colours for so many endpoints; further ones have them again in other lines. */
const colours = 6
const lines = ['', 'dashed', 'dotted']

/** A longer pause between two points, in seconds, is time that the node has not observed. */
const longestStep = 30

export const rate = (value) => count(value < 10 ? Math.round(value * 10) / 10 : Math.round(value))

const measures = {
  throughput: ['Throughput', 'HSM calls per second', (point) => point?.operationsPerSecond ?? 0, rate, linear],
  errors: ['Errors', 'per second', (point) => point?.errorsPerSecond ?? 0, rate, linear],
  p50: ['Median latency', 'p50', (point) => point?.p50Microseconds, latency, byDecades],
  p99: ['Latency', 'p99', (point) => point?.p99Microseconds, latency, byDecades],
}

/** A graph of these series for each of the `measures`; nothing before the first figures. */
export function graphs(series) {
  const cluster = seriesBy('cluster')[0]
  if (!cluster) return []
  const times = [...new Set([...cluster.history, cluster.current].map((point) => point.at))]
  return h('div', { class: 'columns', key: 'graphs' }, Object.values(measures).map((measure) => graph(series, times, ...measure)))
}

/** From 0 to the next number that begins with 1, 2 or 5. */
function linear(figures) {
  const most = Math.max(1, ...figures)
  const power = 10 ** Math.floor(Math.log10(most))
  const top = power * [1, 2, 5, 10].find((factor) => factor * power >= most)
  return { marks: [0, top / 2, top], height: (value) => value / top }
}

/** Powers of ten: one slow call would press all others flat. */
function byDecades(figures) {
  const exponents = figures.filter((figure) => figure > 0).map(Math.log10)
  const low = Math.floor(Math.min(2, ...exponents))
  const high = Math.ceil(Math.max(4, ...exponents))
  return {
    marks: Array.from({ length: high - low + 1 }, (_, index) => 10 ** (low + index)),
    height: (value) => Math.max(0, Math.log10(Math.max(value, 1)) - low) / (high - low),
  }
}

function graph(series, times, title, unit, value, text, scaling) {
  const names = series.map((each) => each.name)
  const curves = series.map((each) => {
    const points = new Map([...each.history, each.current].map((point) => [point.at, point]))
    return times.map((at) => value(points.get(at)))
  })
  const seconds = [300, 900, 1_800].find((span) => span >= times.at(-1) - times[0]) ?? kept
  const scale = scaling(curves.flat().filter((figure) => figure !== undefined))
  const newest = curves.map((figures) => figures.at(-1) === undefined ? 'no calls' : text(figures.at(-1)))
  return panel(title, h('span', { class: 'quiet' }, unit), h('div', { class: 'body' },
    h('svg', {
      class: 'graph', viewBox: `0 0 ${size.width} ${size.height}`, role: 'img',
      'aria-label': `${title}, ${unit}. Now: ${names.map((name, index) => `${name} ${newest[index]}`).join(', ')}`,
    }, grid(scale, text, seconds), curves.map((figures, index) => h('path', { class: look(index), d: curve(figures, scale, times, seconds) }))),
    h('ul', { class: 'legend' }, names.map((name, index) => h('li', { key: name },
      h('svg', { viewBox: '0 0 16 8', 'aria-hidden': 'true' }, h('path', { class: look(index), d: 'M0 4h16', 'stroke-width': 3 })),
      name, ' ', h('span', { class: 'number quiet' }, newest[index]))))))
}

function look(index) {
  return `curve c${index % colours + 1} ${lines[Math.floor(index / colours) % lines.length]}`
}

/** Where a part of the height is, from 0 at the bottom. */
function level(part) {
  return size.top + (size.height - size.bottom - size.top) * (1 - part)
}

function grid({ marks, height }, text, seconds) {
  return marks.map((value) => {
    const y = level(height(value))
    return [
      h('line', { class: 'grid', x1: size.left, x2: size.width, y1: y, y2: y }),
      h('text', { x: size.left - 6, y: y + 4, 'text-anchor': 'end' }, text(value)),
    ]
  }).concat([
    h('text', { x: size.left, y: size.height - 3 }, `${seconds / 60} minutes ago`),
    h('text', { x: size.width, y: size.height - 3, 'text-anchor': 'end' }, 'now'),
  ])
}

/** A path; times without a figure leave a gap, and one that stands alone is a dot. */
function curve(figures, { height }, times, seconds) {
  const step = (size.width - size.left) / seconds
  let isDrawing = false
  return figures.map((figure, index) => {
    if (figure === undefined) {
      isDrawing = false
      return ''
    }
    const x = size.width - (times.at(-1) - times[index]) * step
    const place = `${x.toFixed(1)} ${level(height(figure)).toFixed(1)}`
    const part = isDrawing && times[index] - times[index - 1] <= longestStep ? `L${place}` : `M${place}h.1`
    isDrawing = true
    return part
  }).join('')
}
