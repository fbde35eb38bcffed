/**
 * Stores the provider's charge log in a JSON Lines file that survives `kill -9` and power loss.
 *
 * Invariants:
 *   appended-entries-are-on-disk: An entry is on disk when `append` returns.
 *   truncated-entries-are-removed: An entry truncated by a crash was never acknowledged, and is removed when the log is
 *     opened.
 */
import { fsyncSync, mkdirSync, openSync, readFileSync, truncateSync, writeSync } from 'node:fs'
import { dirname } from 'node:path'
import { ChargeLog, type LogEntry } from './charge-log.ts'

/**
 * Opens the log in `file`, creating it if necessary. The file stays open until the process exits.
 */
export function openChargeLog(file: string): ChargeLog {
  mkdirSync(dirname(file), { recursive: true })
  const descriptor = openSync(file, 'a+')
  const text = readFileSync(descriptor, 'utf8')
  const complete = text.slice(0, text.lastIndexOf('\n') + 1)
  if (complete.length < text.length) truncateSync(file, Buffer.byteLength(complete))
  return new ChargeLog(parseEntries(complete), (line) => {
    writeSync(descriptor, `${JSON.stringify(line)}\n`)
    fsyncSync(descriptor)
  })
}

function parseEntries(text: string): readonly LogEntry[] {
  const lines = text.split('\n').slice(0, -1)
  // Only `append` writes to the file, so every complete line is a `LogEntry`.
  return lines.map((line): LogEntry => JSON.parse(line))
}
