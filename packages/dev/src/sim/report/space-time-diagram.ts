/**
 * Renders a failing run as a self-contained HTML report, with the failure summary and space-time
 * diagrams of the failing run and the closest passing run.
 *
 * Time runs downward on a nonlinear scale: steps that are close together are spread out, and a long
 * interval becomes a short gap labeled with its length. The arrow keys step through both diagrams,
 * and tooltips show the details.
 *
 * Invariants:
 *   U1. The report loads no external resources, and all text in it is escaped.
 *
 * Based on Lamport's space-time diagrams (1978), with Maelstrom's compressed time axis.
 */
import { type Mark, type Message, type DiagramModel, buildDiagramModel } from './diagram-model.ts'
import { renderPage } from './page.ts'
import { truncate, escapeHtml } from './escape.ts'
import { formatSpan } from '../time/format-span.ts'
import type { TraceStep } from '../trace.ts'

/** The contents of a failure report. */
export interface ReportInput {
  readonly title: string
  readonly steps: readonly TraceStep[]
  readonly summary: readonly string[]
  /** The command that replays the run. */
  readonly replayCommand: string
  /** The closest passing run, and a description of what was removed to make it pass. */
  readonly passing?: { readonly steps: readonly TraceStep[]; readonly without: string } | undefined
}

/** The distance between lifelines, in pixels. A database is closer to its service. */
const COLUMN = { usual: 200, database: 130 }

/**
 * The most lifelines with which two diagrams fit side by side, on any screen (`few`) and on a wide
 * one (`several`).
 */
const COLUMNS = { few: 3, several: 5 }

const LEFT = 90

/** The distance between the last step and the violation line. */
const VIOLATION_OFFSET_PX = 14
/** The width of one character of the violation text. */
const VIOLATION_CHARACTER_PX = 8
const TOP = 60

/** The vertical distance between steps, which grows with the logarithm of the time between them. */
const STEP_PX = { min: 13, perDecade: 9, max: 64 }

/** An interval of at least this length is labeled with its duration. */
const LABELED_GAP_US = 100_000

/** Times and intervals from this length on are shown in days, hours and minutes. */
const LONG_US = 600_000_000

/** Renders the failure report as an HTML document. */
export function renderReport({
  title,
  steps,
  summary,
  replayCommand,
  passing,
}: ReportInput): string {
  const endUs = steps.at(-1)?.atUs ?? 0
  const passingSteps = passing?.steps.filter(({ atUs }) => atUs <= endUs)
  const { svg, omittedCount } = renderDiagram(buildDiagramModel(steps), 'fails')
  const figures = [{ caption: 'This run fails', kind: 'failing', svg }]
  if (passing !== undefined && passingSteps !== undefined) {
    const caption = `Without ${passing.without}, the same run passes`
    figures.push({
      caption,
      kind: 'passing',
      svg: renderDiagram(buildDiagramModel(passingSteps), 'passes').svg,
    })
  }
  return renderPage({ title, summary, replayCommand, figures, omittedCount })
}

function renderDiagram(
  model: DiagramModel,
  outcome: 'fails' | 'passes',
): { readonly svg: string; readonly omittedCount: number } {
  const layout = new DiagramLayout(model)
  const parts = [
    ...layout.axis(),
    ...model.lines.map((line) => layout.lifeline(line)),
    ...model.messages.map((message) => layout.message(message)),
    ...model.marks.map((mark) => layout.mark(mark)),
  ]
  const size = `width="${layout.width}" height="${layout.height}"`
  const box = `viewBox="0 0 ${layout.width} ${layout.height}"`
  const count = model.lines.length
  const columns = count <= COLUMNS.few ? 'few' : count <= COLUMNS.several ? 'several' : 'many'
  const label = `data-columns="${columns}" aria-label="space-time diagram of a run that ${outcome}"`
  const svg = `<svg ${size} ${box} role="img" ${label}>${parts.join('\n')}</svg>`
  return { svg, omittedCount: model.omittedCount }
}

/** Computes the coordinates of a diagram and renders its elements. */
class DiagramLayout {
  readonly width: number
  readonly height: number
  /** The x coordinate of each lifeline. */
  readonly #xs = new Map<string, number>()
  /** The y coordinate of each time at which something happened. */
  readonly #ys = new Map<number, number>()
  readonly #times: readonly number[]

  constructor({ lines, messages, marks }: DiagramModel) {
    let x = LEFT + 30
    for (const [index, line] of lines.entries()) {
      this.#xs.set(line, x)
      x += lines[index + 1]?.startsWith('db:') === true ? COLUMN.database : COLUMN.usual
    }
    const times = [
      ...messages.flatMap((each) => [each.sentUs, each.arrivedUs]),
      ...marks.map(markTimeUs),
    ]
    this.#times = [...new Set(times)].toSorted((one, other) => one - other)
    let y = TOP
    for (const [index, time] of this.#times.entries()) {
      y += gapPx(time - (this.#times[index - 1] ?? time))
      this.#ys.set(time, y)
    }
    this.width = Math.max(x + 30, LEFT + 2 * COLUMN.usual)
    this.height = y + 60
  }

  /** Renders the time labels on the left, and the gaps. */
  axis(): readonly string[] {
    return this.#times.map((time, index) => {
      const y = this.#y(time)
      const gapUs = time - (this.#times[index - 1] ?? time)
      const label = `<text class="time" x="${LEFT - 24}" y="${y + 4}">${formatTime(time)}</text>`
      if (gapUs < LABELED_GAP_US) return this.#step(time, label)
      const caption = `≈ ${gapUs < LONG_US ? `${(gapUs / 1e6).toFixed(1)} s` : formatSpan(gapUs)} skipped`
      const middle = (y + this.#y(this.#times[index - 1] ?? time)) / 2
      const fold = `<line class="fold" x1="${LEFT}" x2="${this.width - 20}" y1="${middle}" y2="${middle}"/>`
      return `${fold}<text class="gap" x="${LEFT + 8}" y="${middle - 4}">${caption}</text>${this.#step(time, label)}`
    })
  }

  lifeline(name: string): string {
    const x = this.#x(name)
    const kind = name.startsWith('db:') ? 'database' : 'process'
    const label = name.startsWith('db:') ? `${name.slice(3)} database` : name
    return `<line class="${kind}" x1="${x}" x2="${x}" y1="${TOP - 14}" y2="${this.height - 20}"/><text class="name" x="${x}" y="${TOP - 24}">${escapeHtml(label)}</text>`
  }

  message(message: Message): string {
    const { from, to, sentUs, arrivedUs, status, text, isResponse, exchange, isFaulted } = message
    const [x1, x2, y1, y2] = [this.#x(from), this.#x(to), this.#y(sentUs), this.#y(arrivedUs)]
    const end =
      status === 'lost' ? { x: x1 + (x2 - x1) * 0.6, y: y1 + (y2 - y1) * 0.6 } : { x: x2, y: y2 }
    const caption = status === 'arrived' ? text : `${text} · ${status}`
    const cross =
      status === 'lost' ? `<text class="cross" x="${end.x}" y="${end.y + 6}">✕</text>` : ''
    const head = status === 'lost' ? '' : arrowhead({ x1, y1, x2, y2 })
    const label = `<text class="label" x="${(x1 + end.x) / 2}" y="${(y1 + end.y) / 2 - 5}">${escapeHtml(caption)}</text>`
    const tip = `${exchange}: ${text}, ${status}, sent at ${sentUs / 1_000} ms${status === 'lost' ? '' : `, received at ${arrivedUs / 1_000} ms`}`
    const line = `<line x1="${x1}" y1="${y1}" x2="${end.x}" y2="${end.y}"/>`
    const kind = `${status} ${isResponse ? 'response' : 'request'}${isFaulted ? ' faulted' : ''}`
    return this.#step(sentUs, `${tooltip(tip)}${line}${head}${cross}${label}`, kind)
  }

  mark({ line, atUs, kind, text }: Mark): string {
    const y = this.#y(atUs)
    const lengthMax = Math.floor((this.width - LEFT - 40) / VIOLATION_CHARACTER_PX)
    if (kind === 'violation') {
      const below = y + VIOLATION_OFFSET_PX
      const rule = `<line x1="${LEFT}" x2="${this.width - 20}" y1="${below}" y2="${below}"/>`
      const caption = `<text x="${LEFT + 8}" y="${below + 18}">✗ ${escapeHtml(truncate(text, lengthMax))}</text>`
      return this.#step(atUs, `${tooltip(text)}${rule}${caption}`, 'violation')
    }
    if (kind === 'skip') {
      const rule = `<line x1="${LEFT}" x2="${this.width - 20}" y1="${y}" y2="${y}"/>`
      const caption = `<text x="${LEFT + 8}" y="${y - 5}">${escapeHtml(truncate(text, lengthMax))}</text>`
      return this.#step(atUs, `${tooltip(text)}${rule}${caption}`, 'skip')
    }
    const x = this.#x(line)
    const symbol =
      kind === 'crash'
        ? `<text class="cross" x="${x}" y="${y + 7}">✖</text>`
        : `<circle cx="${x}" cy="${y}" r="${kind === 'commit' ? 5 : 3.5}"/>`
    const caption = `<text class="note" x="${x + 10}" y="${y + 4}">${escapeHtml(truncate(text, 30))}</text>`
    return this.#step(atUs, `${tooltip(text)}${symbol}${caption}`, kind)
  }

  /** Wraps elements in a group that the slider shows from `time` on. */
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

/**
 * Formats the time since the start of the run: in milliseconds below 10 seconds, then in seconds,
 * and from 10 minutes on in its two largest units.
 */
function formatTime(us: number): string {
  if (us >= LONG_US) return formatSpan(us).split(' ', 2).join(' ')
  return us < 10_000_000 ? `${(us / 1_000).toFixed(1)} ms` : `${(us / 1e6).toFixed(1)} s`
}

function markTimeUs({ atUs }: Mark): number {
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
  return `<title>${escapeHtml(text)}</title>`
}
