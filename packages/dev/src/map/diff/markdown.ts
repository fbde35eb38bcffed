/**
 * Renders map differences and breaking changes as Markdown, for a pull request description.
 *
 * Invariants:
 *   names-cannot-break-tables: A name cannot break the table: `|` is escaped and line breaks become spaces.
 */
import type { BreakingChange } from './compatibility.ts'
import type { Difference } from './diff.ts'
import { plural } from 'holdfast/internal'

const SIGNS = { added: '+', removed: '−', changed: '~' } as const

/** Renders the differences between two maps as a table, or as a short message if there are none. */
export function renderDifferences(all: readonly Difference[], revision: string): string {
  const heading = `### Map changes since ${escapeCell(revision)}`
  if (all.length === 0) return `${heading}\n\nNo changes.`
  const rows = all.map(({ change, kind, name, before, after }) => [
    SIGNS[change],
    kind,
    `\`${name}\``,
    before.join('<br>'),
    after.join('<br>'),
  ])
  return [
    heading,
    '',
    ...table(['', '', 'name', 'before', 'after'], rows),
    '',
    summarize(all),
  ].join('\n')
}

function summarize(all: readonly Difference[]): string {
  const count = (kind: Difference['change']): number =>
    all.filter(({ change }) => change === kind).length
  return `${count('added')} added, ${count('removed')} removed, ${count('changed')} changed.`
}

/** Renders breaking contract changes as a table, or as a short message if there are none. */
export function renderBreakingChanges(all: readonly BreakingChange[], revision: string): string {
  const heading = `### Contract changes since ${escapeCell(revision)}`
  if (all.length === 0) return `${heading}\n\nNo breaking changes.`
  const rows = all.map(({ kind, location, message, affected }) => [
    kind,
    `\`${location}\``,
    message,
    affected.length === 0 ? 'no service in this system' : affected.join(', '),
  ])
  const affectedCount = all.filter(({ affected }) => affected.length > 0).length
  return [
    heading,
    '',
    ...table(['change', 'location', 'description', 'affects'], rows),
    '',
    `${plural(all.length, 'breaking change')}, ${affectedCount} with affected consumers.`,
  ].join('\n')
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): readonly string[] {
  return [row(head), `|${' --- |'.repeat(head.length)}`, ...rows.map(row)]
}

function row(cells: readonly string[]): string {
  return `| ${cells.map(escapeCell).join(' | ')} |`
}

function escapeCell(text: string): string {
  return text.replaceAll('|', String.raw`\|`).replaceAll(/[\r\n]+/g, ' ')
}
