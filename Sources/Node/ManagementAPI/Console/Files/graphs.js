// Throughput and latency of the last minutes, one curve for each endpoint. The newest figures stand below as text.

import { h } from './dom.js'
import { count, latency } from './format.js'
import { history, seconds } from './load.js'
import { panel } from './parts.js'

const size = { width: 600, height: 150, left: 52, bottom: 18, top: 8 }
/** There are colours for so many endpoints; further ones have them again in other lines. */
const colours = 6
const lines = ['', 'dashed', 'dotted']

/** Both graphs; nothing before the first figures. */
export function graphs() {
  if (history.length === 0) return []
  return [
    graph('Throughput', 'operations per second', (endpoint) => endpoint.operationsPerSecond, (value) => count(Math.round(value)), linear, count),
    graph('Latency', 'p99', (endpoint) => endpoint.p99Microseconds, latency, byDecades),
  ]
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

/** `written` is how the axis has its figures; as the legend, if nothing else is said. */
function graph(title, unit, value, text, scaling, written = text) {
  const names = [...new Set(history.flatMap((second) => second.endpoints.map((endpoint) => endpoint.name)))].sort()
  const curves = names.map((name) => history.map((second) => {
    const endpoint = second.endpoints.find((each) => each.name === name)
    return endpoint && value(endpoint)
  }))
  const scale = scaling(curves.flat().filter((figure) => figure !== undefined))
  const newest = curves.map((figures) => figures.at(-1) === undefined ? 'no calls' : text(figures.at(-1)))
  return panel(title, h('span', { class: 'quiet' }, unit), h('div', { class: 'body' },
    h('svg', {
      class: 'graph', viewBox: `0 0 ${size.width} ${size.height}`, role: 'img',
      'aria-label': `${title}, ${unit}. Now: ${names.map((name, index) => `${name} ${newest[index]}`).join(', ')}`,
    }, grid(scale, written), curves.map((figures, index) => h('path', { class: look(index), d: curve(figures, scale) }))),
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

function grid({ marks, height }, text) {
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

/** A path; seconds without a figure leave a gap, and one that stands alone is a dot. */
function curve(figures, { height }) {
  const step = (size.width - size.left) / (seconds - 1)
  let isDrawing = false
  return figures.map((figure, index) => {
    if (figure === undefined) {
      isDrawing = false
      return ''
    }
    const x = size.width - (figures.length - 1 - index) * step
    const place = `${x.toFixed(1)} ${level(height(figure)).toFixed(1)}`
    const part = isDrawing ? `L${place}` : `M${place}h.1`
    isDrawing = true
    return part
  }).join('')
}
