import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

/** The line of `system.ts` that is marked `line: NAME`, as a report shows it. */
export function markedLine(name: string): string {
  const lines = readFileSync(new URL('./system.ts', import.meta.url), 'utf8').split('\n')
  const index = lines.findIndex((line) => new RegExp(`line: ${name}\\b`).test(line))
  assert.ok(index >= 0, `system.ts marks no line as ${name}`)
  return `failing-handlers/system.ts:${index + 1}`
}
