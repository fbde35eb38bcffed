/**
 * Colors and aligned tables for the text renderers.
 */
import type { Finding } from '../lints/finding.ts'

/** The role of a piece of text, which determines its color. */
export type Tone = 'heading' | 'call' | 'event' | 'faint' | Finding['severity']

/** Styles text for a tone without changing its visible width. */
export type Paint = (tone: Tone, text: string) => string

/** Leaves text unstyled. */
export const plain: Paint = (_tone, text) => text

/** A table row. Every cell except the last is padded to the width of its column. */
export type Row = readonly { readonly text: string; readonly paint?: (text: string) => string }[]

/** Renders rows as lines with aligned columns. */
export function table(rows: readonly Row[]): readonly string[] {
  const widths: number[] = []
  for (const row of rows)
    for (const [column, { text }] of row.entries())
      widths[column] = Math.max(widths[column] ?? 0, text.length)
  return rows.map((row) =>
    row
      .map(({ text, paint = identity }, column) => {
        const gap = column === row.length - 1 ? 0 : (widths[column] ?? 0) - text.length
        return paint(text) + ' '.repeat(gap)
      })
      .join('  '),
  )
}

function identity(text: string): string {
  return text
}
