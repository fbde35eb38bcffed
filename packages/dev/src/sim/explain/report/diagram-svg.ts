/**
 * Draws a space-time diagram as SVG. Time runs downward in rows: each send, arrival and mark has
 * one, and a long interval becomes a row that states its length.
 *
 * Invariants:
 *   one-label-per-row: A row has at most one label, so labels cannot overlap.
 *   labels-fit-the-diagram: Labels use a monospaced font, so their width is known and the diagram contains them.
 */
import { formatSpan } from '../../kernel/format-span.ts'
import type { DiagramModel, Mark, Message } from './diagram-model.ts'
import { escapeHtml, truncate } from './escape.ts'

/** The distance between lifelines, in pixels. A database is closer to its service. */
const COLUMN_PX = { usual: 170, database: 140 }
const ROW_PX = { labeled: 20, arrival: 8 }
const CHARACTER_PX = 7.3
/** A diagram that is wider than the page shrinks to this fraction, and then scrolls. */
const SCALE_MIN = 0.85
/** The width of the time axis, and the height of the lifelines' names. */
const [LEFT_PX, TOP_PX] = [90, 40]
/** The maximum lengths of a label and of the key or location after it, in characters. */
const LENGTH_MAX = { text: 52, aside: 40, violation: 110 }

/** An interval of at least this length is labeled with its duration. */
const LABELED_GAP_US = 100_000
/** Times and intervals from this length on are shown in days, hours and minutes. */
const LONG_US = 600_000_000

type Row = { readonly atUs: number } & (
  | { readonly kind: 'send' | 'arrival'; readonly message: Message }
  | { readonly kind: 'mark'; readonly mark: Mark }
  | { readonly kind: 'gap'; readonly gapUs: number }
)

/** The order of rows that have the same time: a cause comes before its effect. */
const ROW_ORDER = ['arrival', 'mark', 'send', 'violation']

/** Renders the diagram. `description` is its accessible name. */
export function renderDiagram(model: DiagramModel, description: string): string {
  const drawing = new Drawing(model.lines)
  for (const row of toRows(model)) drawing.addRow(row)
  for (const message of model.messages) drawing.addArrow(message)
  return drawing.toSvg(description)
}

/**
 * Formats the time since the start of the run: in milliseconds below 10 seconds, then in seconds,
 * and from 10 minutes on in its two largest units.
 */
export function formatTime(us: number): string {
  if (us >= LONG_US) return formatSpan(us).split(' ', 2).join(' ')
  return us < 10_000_000 ? `${(us / 1_000).toFixed(1)} ms` : `${(us / 1e6).toFixed(1)} s`
}

function toRows({ messages, marks }: DiagramModel): readonly Row[] {
  const rank = (row: Row): number => {
    if (row.kind === 'mark' && row.mark.kind === 'violation') return ROW_ORDER.indexOf('violation')
    // A message that takes no time arrives after it is sent.
    const isInstant = row.kind === 'arrival' && row.message.sentUs === row.atUs
    return ROW_ORDER.indexOf(isInstant ? 'send' : row.kind)
  }
  const rows = [
    ...messages.flatMap((message): Row[] => [
      { kind: 'send', atUs: message.sentUs, message },
      { kind: 'arrival', atUs: message.arrivedUs, message },
    ]),
    ...marks.map((mark): Row => ({ kind: 'mark', atUs: mark.atUs, mark })),
  ].toSorted((one, other) => one.atUs - other.atUs || rank(one) - rank(other))
  return rows.flatMap((row, index): Row[] => {
    const gapUs = row.atUs - (rows[index - 1] ?? row).atUs
    return gapUs < LABELED_GAP_US ? [row] : [{ kind: 'gap', atUs: row.atUs, gapUs }, row]
  })
}

/** A line of text. `aside` follows it in a lighter color. */
interface Label {
  readonly text: string
  readonly aside?: string | undefined
  /** The label starts at this x coordinate, or ends there if `isLeftward` is set. */
  readonly x: number
  readonly isLeftward?: boolean
}

/** Collects the elements of a diagram from top to bottom. */
class Drawing {
  readonly #xs = new Map<string, number>()
  readonly #ys = { send: new Map<Message, number>(), arrival: new Map<Message, number>() }
  readonly #shapes: string[] = []
  /** Drawn last, so that no line hides them. */
  readonly #labels: string[] = []
  #width: number
  #y = TOP_PX
  #lastTime = ''

  constructor(lines: readonly string[]) {
    let x = LEFT_PX + 40
    for (const [index, line] of lines.entries()) {
      this.#xs.set(line, x)
      const next = lines[index + 1] ?? ''
      const namesPx =
        ((lifelineName(line).length + lifelineName(next).length) / 2 + 2) * CHARACTER_PX
      x += Math.max(namesPx, next.startsWith('db:') ? COLUMN_PX.database : COLUMN_PX.usual)
    }
    this.#width = x
  }

  addRow(row: Row): void {
    this.#y += row.kind === 'arrival' ? ROW_PX.arrival : ROW_PX.labeled
    if (row.kind === 'gap') return this.#addRule(row.atUs, 'gap', `${formatGap(row.gapUs)} later`)
    if (row.kind !== 'arrival') this.#addTime(row.atUs)
    if (row.kind === 'mark') return this.#addMark(row.mark)
    if (row.kind === 'send') this.#addMessageLabel(row.message)
    this.#ys[row.kind].set(row.message, this.#y)
  }

  /** Draws a message between its rows, which must have been added. */
  addArrow(message: Message): void {
    const [x1, x2] = [this.#x(message.from), this.#x(message.to)]
    const [y1 = 0, y2 = 0] = [this.#ys.send.get(message), this.#ys.arrival.get(message)]
    const isLost = message.status === 'lost'
    const end = isLost ? { x: x1 + (x2 - x1) * 0.6, y: y2 } : { x: x2, y: y2 }
    const angle = (Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI
    const tip = isLost
      ? `<text class="cross" x="${end.x}" y="${end.y + 6}">✕</text>`
      : `<path d="M0 0 L-9 -4 L-9 4 Z" transform="translate(${x2} ${y2}) rotate(${angle.toFixed(1)})"/>`
    const line = `<line x1="${x1}" y1="${y1}" x2="${end.x}" y2="${end.y}"/>`
    this.#shapes.push(group(message.sentUs, classesOf(message), line + tip))
  }

  toSvg(description: string): string {
    const [width, height] = [Math.ceil(this.#width), this.#y + ROW_PX.labeled]
    const lifelines = [...this.#xs].map(
      ([line, x]) =>
        `<line class="${line.startsWith('db:') ? 'database' : 'process'}" x1="${x}" x2="${x}" y1="${TOP_PX - 14}" y2="${height}"/>` +
        `<text class="name" x="${x}" y="${TOP_PX - 22}">${escapeHtml(lifelineName(line))}</text>`,
    )
    const size = `width="${width}" height="${height}" viewBox="0 0 ${width} ${height}"`
    const elements = [...lifelines, ...this.#shapes, ...this.#labels].join('\n')
    return `<svg ${size} style="min-width: ${Math.round(width * SCALE_MIN)}px" role="img" aria-label="${description}">${elements}</svg>`
  }

  #addTime(atUs: number): void {
    const time = formatTime(atUs)
    if (time === this.#lastTime) return
    this.#lastTime = time
    const text = `<text class="time" x="${LEFT_PX - 10}" y="${this.#y - 6}">${time}</text>`
    this.#labels.push(group(atUs, '', text))
  }

  #addMessageLabel(message: Message): void {
    const { from, to, sentUs, arrivedUs, status, text, idempotencyKey, exchange } = message
    const aside = idempotencyKey === undefined ? undefined : `key ${idempotencyKey}`
    const isLeftward = this.#x(to) < this.#x(from)
    const caption = `${truncate(text, LENGTH_MAX.text)}${status === 'arrived' ? '' : ` (${status})`}`
    const label = { text: caption, aside, x: this.#x(from) + (isLeftward ? -8 : 8), isLeftward }
    const received = status === 'lost' ? 'lost' : `received at ${formatTime(arrivedUs)}`
    const details = [`${exchange}: ${text}`, ...(aside === undefined ? [] : [aside]), received]
    this.#labels.push(
      group(sentUs, classesOf(message), tooltip(details.join(', ')) + this.#text(label)),
    )
  }

  #addMark({ line, atUs, kind, text, location }: Mark): void {
    if (kind === 'violation') return this.#addRule(atUs, kind, `✗ ${text}`)
    if (kind === 'skip') return this.#addRule(atUs, kind, text)
    const [x, y] = [this.#x(line), this.#y - 10]
    const symbol =
      kind === 'crash'
        ? `<text class="cross" x="${x}" y="${y + 6}">✖</text>`
        : `<circle cx="${x}" cy="${y}" r="${kind === 'commit' ? 5 : 3.5}"/>`
    const label = this.#text({ text: truncate(text, LENGTH_MAX.text), aside: location, x: x + 12 })
    this.#labels.push(
      group(atUs, kind, tooltip(`${text} ${location ?? ''}`.trim()) + symbol + label),
    )
  }

  /** Adds a labeled line across the whole diagram. */
  #addRule(atUs: number, kind: string, text: string): void {
    const rule = `<line x1="${LEFT_PX}" x2="100%" y1="${this.#y}" y2="${this.#y}"/>`
    const label = this.#text({ text: truncate(text, LENGTH_MAX.violation), x: LEFT_PX })
    this.#labels.push(group(atUs, kind, (kind === 'gap' ? '' : tooltip(text)) + rule + label))
  }

  /** Renders a label above the current row's line, and widens the diagram to contain it (labels-fit-the-diagram). */
  #text({ text, aside, x, isLeftward = false }: Label): string {
    const suffix = aside === undefined ? '' : `  ${truncate(aside, LENGTH_MAX.aside)}`
    const width = Math.ceil((text.length + suffix.length) * CHARACTER_PX)
    const left = isLeftward ? Math.max(LEFT_PX, x - width) : x
    this.#width = Math.max(this.#width, left + width + 10)
    const background = `<rect x="${left - 2}" y="${this.#y - 17}" width="${width + 4}" height="14"/>`
    const content = `${escapeHtml(text)}<tspan class="aside">${escapeHtml(suffix)}</tspan>`
    return `<g class="label">${background}<text x="${left}" y="${this.#y - 6}">${content}</text></g>`
  }

  #x(line: string): number {
    return this.#xs.get(line) ?? LEFT_PX
  }
}

function lifelineName(line: string): string {
  return line.startsWith('db:') ? `${line.slice('db:'.length)} database` : line
}

function classesOf({ status, isResponse, isFaulted }: Message): string {
  return `${status} ${isResponse ? 'response' : 'request'}${isFaulted ? ' faulted' : ''}`
}

function formatGap(us: number): string {
  return us < LONG_US ? `${(us / 1e6).toFixed(1)} s` : formatSpan(us)
}

/** Wraps elements in a group that the slider shows from `atUs` on. */
function group(atUs: number, classes: string, inner: string): string {
  return `<g class="step ${classes}" data-us="${atUs}">${inner}</g>`
}

function tooltip(text: string): string {
  return `<title>${escapeHtml(text)}</title>`
}
