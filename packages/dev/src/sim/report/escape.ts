/**
 * Text in a drawing.
 */
import { escapeLines } from 'holdfast/internal'

/** Text as HTML shows it. */
export function escaped(text: string): string {
  return escapeLines(text)
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;')
}

/** At most so many letters. */
export function clipped(text: string, length: number): string {
  return text.length <= length ? text : `${text.slice(0, length - 1)}…`
}
