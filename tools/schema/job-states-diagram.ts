/**
 * Draws the states of a job as text, which looks the same on GitHub, on the site and in an editor.
 *
 * Each status is a vertical line and each cause a horizontal arrow, so the layout needs no graph library, and no two
 * arrows cross.
 */
import assert from 'node:assert/strict'
import { STATES, type Transition, TRANSITIONS } from './job-states.ts'

/** The page that has the diagram, relative to the repository's root. */
export const DESIGN_PAGE = 'docs/design/work-queue.md'

const GENERATED = /(?<=<!-- job states: .* -->\n)[^]*(?=<!-- end of job states -->)/

const COLUMNS: readonly string[] = ['new', ...Object.keys(STATES)]

/** The names alternate between two rows, so each can be almost twice this long. */
const SPACING = 5

const positionOf = (status: string): number => 1 + COLUMNS.indexOf(status) * SPACING

const LINES = COLUMNS.map(() => ' │'.padEnd(SPACING)).join('')

function overwrite(line: string, position: number, text: string): string {
  return line.slice(0, position).padEnd(position) + text + line.slice(position + text.length)
}

function drawNames(row: 0 | 1): string {
  let line = ''
  for (const [index, name] of COLUMNS.entries()) {
    if (index % 2 === row)
      line = overwrite(line, positionOf(name) - Math.floor(name.length / 2), name)
  }
  return line
}

function drawArrow([from, to, cause]: Transition): string {
  const starts = from.map(positionOf)
  const end = positionOf(to)
  const [left, right] = [Math.min(end, ...starts), Math.max(end, ...starts)]
  let line = overwrite(LINES, left, '─'.repeat(right - left + 1))
  for (const start of starts) line = overwrite(line, start, 'o')
  if (left < end) line = overwrite(line, end - 1, '>│')
  if (right > end) line = overwrite(line, end, '│<')
  return `${line}  ${cause}`
}

function drawDiagram(): string {
  const names = [drawNames(0), drawNames(1)]
  const groups = Object.entries(TRANSITIONS).map(([heading, transitions]) =>
    [`${LINES}${heading}:`, ...transitions.map(drawArrow)].join('\n'),
  )
  return ['```text', ...names, groups.join(`\n${LINES.trimEnd()}\n`), ...names, '```'].join('\n')
}

const list = (names: readonly string[]): string => names.map((name) => `\`${name}\``).join(', ')

/** The table is aligned as the formatter would align it. */
function drawTable(): string {
  const header = ['Stored', 'Meaning', 'A job shows', 'A run shows']
  const rows = Object.entries(STATES).map(([name, { meaning, ofJob, ofRun }]) => [
    list([name]),
    meaning,
    list(ofJob),
    list(ofRun),
  ])
  const widths = header.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => row[column]?.length ?? 0)),
  )
  return [header, widths.map((width) => '-'.repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(' | ')} |`)
    .join('\n')
}

/** Returns the text of `DESIGN_PAGE` with the current diagram and table. */
export function withJobStates(page: string): string {
  assert.ok(GENERATED.test(page), `${DESIGN_PAGE} lacks the comments around the job states.`)
  return page.replace(GENERATED, () => `\n${drawDiagram()}\n\n${drawTable()}\n\n`)
}
