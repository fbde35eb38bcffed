/**
 * Tests that the simulator finds the three bugs in the homegrown services, and none in the fixed
 * versions.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

interface Report {
  readonly violations: readonly { readonly check: string; readonly detail: string }[]
  readonly failureReport?: { readonly summary: readonly string[] }
}

const CLI = fileURLToPath(new URL('../../packages/holdfast/src/cli/main.ts', import.meta.url))
const REUSE_WORKER = new URL('../../test/support/reuse-sim-worker.ts', import.meta.url).href
const SEEDS = 20

/**
 * Runs the CLI in a child process, because Express must not be loaded before the simulator starts.
 */
async function runSimulator(folder: string): Promise<Report> {
  const cwd = await mkdtemp(join(tmpdir(), 'holdfast-homegrown-'))
  const path = fileURLToPath(new URL(folder, import.meta.url))
  const nodeFlags = ['--conditions=holdfast-src', '--import', REUSE_WORKER]
  const flags = [...nodeFlags, CLI, 'sim', path, '--json', '--keep-going', '--workers', '1']
  try {
    const text = await new Promise<string>((resolve) => {
      const maxBuffer = 64 * 1024 * 1024
      execFile(process.execPath, [...flags, '--seeds', `${SEEDS}`], { cwd, maxBuffer }, (_, out) =>
        resolve(out),
      )
    })
    return JSON.parse(text)
  } finally {
    await rm(cwd, { recursive: true })
  }
}

test('the simulator finds all three bugs and names the service involved', async () => {
  const { violations, failureReport } = await runSimulator('.')

  const found = new Map(violations.map(({ check, detail }) => [check, detail]))
  assert.match(
    found.get('a retried request creates only one order') ?? '',
    /customer-\d+ has 2 orders/,
  )
  assert.match(found.get('no order is charged twice') ?? '', /has \d charges/)
  assert.match(found.get('every acknowledged order is charged') ?? '', /was never charged/)
  assert.match(failureReport?.summary.join(' ') ?? '', /orders/)
})

test('the fixed services pass with the same seeds', async () => {
  const { violations } = await runSimulator('fixed')

  assert.deepEqual(violations, [])
})
