/**
 * A failing run as one HTML file that needs nothing else: three sentences, its space-time diagram, and
 * beside it that of the nearest run that passes.
 *
 * Time runs down and is folded: what is near together is drawn apart, and long silence is a short gap
 * with its length beside it. Keys walk through the steps of both; pointing at anything tells all of it.
 *
 * Invariants:
 *   U1. The file loads nothing, and holds nothing that was not escaped.
 *
 * Source: Lamport's space-time diagrams (1978); the folded time is Maelstrom's.
 */
import { type Mark, type Message, type Scene, sceneOf } from './diagram-model.ts'
import { page } from './page.ts'
import { clipped, escaped } from './escape.ts'
import type { Step } from '../trace.ts'

/** What is drawn. */
export interface Drawing {
  readonly title: string
  readonly steps: readonly Step[]
  readonly story: readonly string[]
  /** The command that runs it again. */
  readonly again: string
  /** The nearest run that passes, and what it has less. */
  readonly passing?: { readonly steps: readonly Step[]; readonly without: string } | undefined
}

/** From one lifeline to the next, in pixels; a database stands close to its service. */
const COLUMN = { usual: 200, database: 130 }

/** Up to how many lifelines two diagrams can be read side by side: on any screen, and on a wide one. */
const COLUMNS = { few: 3, several: 5 }

const LEFT = 90

/** How far below the last step its verdict stands. */
const VERDICT_PX = 14
/** Width of a letter of it. */
const VERDICT_LETTER_PX = 8
const TOP = 60

/** A pixel for each step, and more the longer nothing happened, but only with its logarithm. */
const STEP_PX = { min: 13, perDecade: 9, max: 64 }

/** Silence from here on is told in numbers, in µs. */
const SILENCE_US = 100_000

/** The HTML file. */
export function drawn({ title, steps, story, again, passing }: Drawing): string {
  const endUs = steps.at(-1)?.atUs ?? 0
  const beside = passing?.steps.filter(({ atUs }) => atUs <= endUs)
  const { svg, leftOut } = diagramOf(sceneOf(steps), 'fails')
  const pictures = [{ words: 'This run fails', kind: 'failing', svg }]
  if (passing !== undefined && beside !== undefined) {
    const words = `Without ${passing.without} the same run passes`
    pictures.push({ words, kind: 'passing', svg: diagramOf(sceneOf(beside), 'passes').svg })
  }
  return page({ title, story, again, pictures, leftOut })
}

function diagramOf(
  scene: Scene,
  ends: 'fails' | 'passes',
): { readonly svg: string; readonly leftOut: number } {
  const place = new Place(scene)
  const parts = [
    ...place.axis(),
    ...scene.lines.map((line) => place.lifeline(line)),
    ...scene.messages.map((message) => place.message(message)),
    ...scene.marks.map((mark) => place.mark(mark)),
  ]
  const size = `width="${place.width}" height="${place.height}"`
  const box = `viewBox="0 0 ${place.width} ${place.height}"`
  const count = scene.lines.length
  const columns = count <= COLUMNS.few ? 'few' : count <= COLUMNS.several ? 'several' : 'many'
  const label = `data-columns="${columns}" aria-label="space-time diagram of a run that ${ends}"`
  const svg = `<svg ${size} ${box} role="img" ${label}>${parts.join('\n')}</svg>`
  return { svg, leftOut: scene.leftOut }
}

/** Where everything is. */
class Place {
  readonly width: number
  readonly height: number
  /** The x of each lifeline. */
  readonly #xs = new Map<string, number>()
  /** The y of each moment at which something happened. */
  readonly #ys = new Map<number, number>()
  readonly #times: readonly number[]

  constructor({ lines, messages, marks }: Scene) {
    let x = LEFT + 30
    for (const [index, line] of lines.entries()) {
      this.#xs.set(line, x)
      x += lines[index + 1]?.startsWith('db:') === true ? COLUMN.database : COLUMN.usual
    }
    const times = [...messages.flatMap((each) => [each.sentUs, each.arrivedUs]), ...marks.map(at)]
    this.#times = [...new Set(times)].toSorted((one, other) => one - other)
    let y = TOP
    for (const [index, time] of this.#times.entries()) {
      y += gapPx(time - (this.#times[index - 1] ?? time))
      this.#ys.set(time, y)
    }
    this.width = Math.max(x + 30, LEFT + 2 * COLUMN.usual)
    this.height = y + 60
  }

  /** Times on the left, and the silences. */
  axis(): readonly string[] {
    return this.#times.map((time, index) => {
      const y = this.#y(time)
      const silenceUs = time - (this.#times[index - 1] ?? time)
      const label = `<text class="time" x="${LEFT - 24}" y="${y + 4}">${clockOf(time)}</text>`
      if (silenceUs < SILENCE_US) return this.#step(time, label)
      const words = `≈ ${(silenceUs / 1e6).toFixed(1)} s of silence`
      const middle = (y + this.#y(this.#times[index - 1] ?? time)) / 2
      const fold = `<line class="fold" x1="${LEFT}" x2="${this.width - 20}" y1="${middle}" y2="${middle}"/>`
      return `${fold}<text class="silence" x="${LEFT + 8}" y="${middle - 4}">${words}</text>${this.#step(time, label)}`
    })
  }

  lifeline(name: string): string {
    const x = this.#x(name)
    const kind = name.startsWith('db:') ? 'database' : 'process'
    const label = name.startsWith('db:') ? `database of ${name.slice(3)}` : name
    return `<line class="${kind}" x1="${x}" x2="${x}" y1="${TOP - 14}" y2="${this.height - 20}"/><text class="name" x="${x}" y="${TOP - 24}">${escaped(label)}</text>`
  }

  message(message: Message): string {
    const { from, to, sentUs, arrivedUs, fate, text, isAnswer, exchange, isStruck } = message
    const [x1, x2, y1, y2] = [this.#x(from), this.#x(to), this.#y(sentUs), this.#y(arrivedUs)]
    const end =
      fate === 'lost' ? { x: x1 + (x2 - x1) * 0.6, y: y1 + (y2 - y1) * 0.6 } : { x: x2, y: y2 }
    const words = fate === 'arrived' ? text : `${text} · ${fate}`
    const cross =
      fate === 'lost' ? `<text class="cross" x="${end.x}" y="${end.y + 6}">✕</text>` : ''
    const head = fate === 'lost' ? '' : arrowhead({ x1, y1, x2, y2 })
    const label = `<text class="label" x="${(x1 + end.x) / 2}" y="${(y1 + end.y) / 2 - 5}">${escaped(words)}</text>`
    const tip = `${exchange}: ${text}, ${fate}, sent ${sentUs / 1_000} ms${fate === 'lost' ? '' : `, there ${arrivedUs / 1_000} ms`}`
    const line = `<line x1="${x1}" y1="${y1}" x2="${end.x}" y2="${end.y}"/>`
    const kind = `${fate} ${isAnswer ? 'answer' : 'request'}${isStruck ? ' struck' : ''}`
    return this.#step(sentUs, `${tooltip(tip)}${line}${head}${cross}${label}`, kind)
  }

  mark({ line, atUs, kind, text }: Mark): string {
    const y = this.#y(atUs)
    if (kind === 'violation') {
      const below = y + VERDICT_PX
      const letters = Math.floor((this.width - LEFT - 40) / VERDICT_LETTER_PX)
      const rule = `<line x1="${LEFT}" x2="${this.width - 20}" y1="${below}" y2="${below}"/>`
      const words = `<text x="${LEFT + 8}" y="${below + 18}">✗ ${escaped(clipped(text, letters))}</text>`
      return this.#step(atUs, `${tooltip(text)}${rule}${words}`, 'violation')
    }
    const x = this.#x(line)
    const symbol =
      kind === 'crash'
        ? `<text class="cross" x="${x}" y="${y + 7}">✖</text>`
        : `<circle cx="${x}" cy="${y}" r="${kind === 'commit' ? 5 : 3.5}"/>`
    const words = `<text class="note" x="${x + 10}" y="${y + 4}">${escaped(clipped(text, 30))}</text>`
    return this.#step(atUs, `${tooltip(text)}${symbol}${words}`, kind)
  }

  /** Shown from this moment on. */
  #step(time: number, inner: string, kind = ''): string {
    return `<g class="step ${kind}" data-us="${time}">${inner}</g>`
  }

  #x(line: string): number {
    return this.#xs.get(line) ?? LEFT + 30
  }

  #y(time: number): number {
    return this.#ys.get(time) ?? TOP
  }
}

/** A time since the world began; of a long one nobody wants the milliseconds. */
function clockOf(us: number): string {
  return us < 10_000_000 ? `${(us / 1_000).toFixed(1)} ms` : `${(us / 1e6).toFixed(1)} s`
}

function at({ atUs }: Mark): number {
  return atUs
}

function gapPx(us: number): number {
  if (us === 0) return 0
  const { min, perDecade, max } = STEP_PX
  return Math.min(max, min + perDecade * Math.max(0, Math.log10(us / 300)))
}

function arrowhead(line: {
  readonly x1: number
  readonly y1: number
  readonly x2: number
  readonly y2: number
}): string {
  const { x1, y1, x2, y2 } = line
  const angle = (Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI
  return `<path d="M0 0 L-9 -4 L-9 4 Z" transform="translate(${x2} ${y2}) rotate(${angle.toFixed(1)})"/>`
}

function tooltip(text: string): string {
  return `<title>${escaped(text)}</title>`
}
