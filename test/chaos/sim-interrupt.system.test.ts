/**
 * Tests interrupting `holdfast sim --duration` with Ctrl-C. The command must report the completed
 * seeds and leak no resources, and its exit code must show whether it found a violation or was only
 * interrupted.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { byLevel, isFull } from '../support/level.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import { assertNoLeaksReported } from './leak-detector.ts'
import { instrumentFlag } from './market-process.ts'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const CLI = join(ROOT, 'src/cli/main.ts')

/** The delay before npm forwards a signal that the terminal also sent, in ms. */
const FORWARD_DELAY_MS = 20

/**
 * Starts a fuzzing run, interrupts it after its first progress line, and returns its exit code and
 * output.
 */
async function runAndInterrupt(
  path: string,
  ...options: readonly string[]
): Promise<{ readonly code: unknown; readonly progress: string; readonly summary: string }> {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-fuzz-'))
  const args = [...NODE_FLAGS, instrumentFlag, CLI, 'sim', join(ROOT, path), ...options]
  // The command writes its files to the working directory.
  const leakReport = join(folder, 'leaks.json')
  const env = { ...process.env, LEAK_REPORT: leakReport }
  const child = spawn(process.execPath, args, { cwd: folder, env })
  let [progress, summary] = ['', '']
  child.stdout.on('data', (part: Buffer) => (summary += String(part)))
  child.stderr.on('data', (part: Buffer) => {
    if (progress !== '') return
    progress = /(?<=\] )[1-9]\d* seeds?, .*/.exec(String(part))?.[0] ?? ''
    if (progress === '') return
    // The terminal signals the whole process group, and npm then forwards the signal again.
    child.kill('SIGINT')
    setTimeout(() => child.kill('SIGINT'), FORWARD_DELAY_MS)
  })

  const [code] = await once(child, 'exit')
  assertNoLeaksReported(leakReport)
  await rm(folder, { recursive: true })
  return { code, progress, summary }
}

test('without a terminal, a fuzzing run prints its progress, and Ctrl-C ends it with a summary', async () => {
  const flags = ['--duration', '30m', '--seed', '1', '--workers', byLevel({ push: '1', full: '2' })]

  const { code, progress, summary } = await runAndInterrupt('examples/bank', ...flags)

  assert.match(
    progress,
    /^\d+ seeds?, [\d.]+ seeds\/s, \d+ faults covered, none failed, \d+ s left/,
  )
  assert.match(summary, /^[1-9]\d* seeds?, /)
  assert.match(summary, /no violation/)
  assert.equal(code, 130, 'the exit code tells the shell that the run was interrupted')
})

// On a push, the test above checks the summary and the exit code after Ctrl-C.
if (isFull)
  test('a fuzzing run without --seed starts at a random seed, and a violation determines the exit code after Ctrl-C', async () => {
    const flags = ['--duration', '30m', '--workers', '1', '--keep-going']

    const { code, summary } = await runAndInterrupt(
      'test/dev/sim/memory-leak/memory-leak.sim.ts',
      ...flags,
    )

    assert.equal(code, 1)
    assert.match(summary, /seeds? \([2-9]\d{3}|seeds? \(\d{5}/)
  })
