/**
 * Escapes untrusted text, so that it cannot forge a log line, control a terminal or reorder the
 * text around it.
 */

/**
 * Control and format characters and line separators. The two joiners stay: emoji and several
 * scripts need them.
 */
const UNSAFE = /(?!\u200C|\u200D)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu

const SHORT_FORMS: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

/**
 * Returns the text as one printable line, with JSON escapes (`\n`, `\u001b`, `\u202e`) for unsafe
 * characters. Escaping twice changes nothing, and the output of `JSON.stringify` without
 * indentation keeps its value.
 */
export function escapeText(text: string): string {
  return text.replaceAll(UNSAFE, (found) => SHORT_FORMS[found] ?? unicodeEscapes(found))
}

/** Like `escapeText`, but keeps line feeds and tabs, for text that is laid out on several lines. */
export function escapeLines(text: string): string {
  return text.replaceAll(/[^\n\t]+/g, (part) => escapeText(part))
}

function unicodeEscapes(character: string): string {
  return character
    .split('')
    .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
    .join('')
}
