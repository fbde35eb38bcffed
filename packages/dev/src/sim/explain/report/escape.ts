/**
 * Escapes and truncates text for the HTML report.
 */
import { escapeLines } from 'holdfast/internal'

/** Escapes text for use in HTML content or a quoted attribute. */
export function escapeHtml(text: string): string {
  return escapeLines(text)
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;')
}

/** Truncates text to at most `length` characters, including the ellipsis. */
export function truncate(text: string, length: number): string {
  return text.length <= length ? text : `${text.slice(0, length - 1)}…`
}
