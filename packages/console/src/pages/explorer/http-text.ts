/**
 * Converts an explorer request to and from the text that users edit and copy.
 */
import type { ExplorerRequest } from '../../api/types.ts'

/** One `name: value` per line. */
export function formatHeaders(headers: Readonly<Record<string, string>>): string {
  return Object.entries(headers)
    .map(([name, value]) => `${name}: ${value}`)
    .join('\n')
}

/** The opposite of `formatHeaders`. Returns `undefined` if a line is not a header. */
export function parseHeaders(text: string): Record<string, string> | undefined {
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  const entries = lines.flatMap((line) => {
    const [, name, value = ''] = /^\s*([\w-]+)\s*:(.*)$/.exec(line) ?? []
    return name === undefined ? [] : [[name, value.trim()] as const]
  })
  return entries.length === lines.length ? Object.fromEntries(entries) : undefined
}

/** A command for a POSIX shell. Every value is quoted, because any of them can be hostile. */
export function toCurl(origin: string, { method, path, headers, body }: ExplorerRequest): string {
  return [
    `curl -X ${quote(method)} ${quote(origin + path)}`,
    ...Object.entries(headers).map(([name, value]) => `-H ${quote(`${name}: ${value}`)}`),
    ...(body === undefined ? [] : [`--data-raw ${quote(body)}`]),
  ].join(' ')
}

function quote(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`
}
