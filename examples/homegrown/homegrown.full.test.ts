/**
 * Tests that the simulator finds the three bugs in the homegrown services, and none in the fixed
 * versions.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { SimulationResult } from 'holdfast-dev/sim'
import { spawnCli } from '../../test/support/command-line.ts'
import { assertProtected } from '../../test/support/seeds.ts'

interface Report extends Pick<SimulationResult, 'violations' | 'faultsFired'> {
  readonly failureReport?: { readonly summary: readonly string[] }
}

const REUSE_WORKER = new URL('../../test/support/reuse-sim-worker.ts', import.meta.url).href
const SEEDS = 20

/**
 * Runs the CLI in a child process, because Express must not be loaded before the simulator starts.
 */
async function runSimulator(folder: string): Promise<Report> {
  await using cwd = await mkdtempDisposable(join(tmpdir(), 'holdfast-homegrown-'))
  const path = fileURLToPath(new URL(folder, import.meta.url))
  const args = ['sim', path, '--json', '--keep-going', '--workers', '1', '--seeds', `${SEEDS}`]
  const { out } = await spawnCli(args, { NODE_OPTIONS: `--import=${REUSE_WORKER}` }, cwd.path)
  return JSON.parse(out)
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
  assertProtected(await runSimulator('fixed'), ['crash', 'response-loss'])
})
