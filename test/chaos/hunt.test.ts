/**
 * A hunt that somebody ends: whatever was finished is told, the exit code says what was found or that it was
 * ended, and nothing is left behind.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { nothingLeftBy } from './left-behind.ts'
import { watching } from './market-process.ts'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const CLI = join(ROOT, 'packages/holdfast/src/cli/main.ts')

/** How long after a terminal npm says the same, in ms. */
const ECHO_MS = 20

/** A hunt that is interrupted once it has told how far it is, and how it ended. */
async function interrupted(
  path: string,
  ...options: readonly string[]
): Promise<{ readonly code: unknown; readonly told: string; readonly summary: string }> {
  const folder = await mkdtemp(join(tmpdir(), 'hunt-'))
  const args = ['--conditions=holdfast-src', watching, CLI, 'sim', join(ROOT, path), ...options]
  // What a hunt keeps lies where it was started.
  const left = join(folder, 'left-behind.json')
  const env = { ...process.env, LEFT_BEHIND: left }
  const hunt = spawn(process.execPath, args, { cwd: folder, env })
  let [told, summary] = ['', '']
  hunt.stdout.on('data', (part: Buffer) => (summary += String(part)))
  hunt.stderr.on('data', (part: Buffer) => (told += String(part)))
  hunt.stderr.once('data', () => {
    // A terminal tells everybody, and npm passes it on.
    hunt.kill('SIGINT')
    setTimeout(() => hunt.kill('SIGINT'), ECHO_MS)
  })

  const [code] = await once(hunt, 'exit')
  nothingLeftBy(left)
  await rm(folder, { recursive: true })
  return { code, told, summary }
}

test('a hunt without a terminal tells how far it is, and Ctrl-C ends it with a summary', async () => {
  const hunt = ['--duration', '30m', '--seed', '1', '--workers', '2']

  const { code, told, summary } = await interrupted('examples/bank', ...hunt)

  assert.match(told, /^\d+ seeds, [\d.]+ seeds\/s, \d+ faults covered, none failed, \d+ s left/)
  assert.match(summary, /^[1-9]\d* seeds?, /)
  assert.match(summary, /no violation/)
  assert.equal(code, 130, 'a shell does not go on as if all had been tried')
})

test('a hunt that was told no seed begins anywhere, and what it found outweighs Ctrl-C', async () => {
  const hunt = ['--duration', '30m', '--workers', '1']

  const { code, summary } = await interrupted('test/sim/memory-leak/memory-leak.sim.ts', ...hunt)

  assert.equal(code, 1)
  assert.match(summary, /seeds? \([2-9]\d{3}|seeds? \(\d{5}/)
})
