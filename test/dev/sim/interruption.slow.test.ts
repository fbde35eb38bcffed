/**
 * Tests the signal with which Ctrl-C and `--duration` end a simulation. Ctrl-C never discards what `holdfast sim` has
 * found, whatever it is doing at the time.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { simulateEach } from '../../../packages/dev/src/sim/index.ts'
import { isFull } from '../../support/level.ts'
import { type Exit, project } from '../../support/sim-project.ts'
import { noServices } from '../../support/sim-statements.ts'

test('an interruption ends a seed in the middle of its run', async () => {
  const stop = new AbortController()
  let hasGoneOn = false

  const simulation = simulateEach(noServices, {
    seeds: 1,
    postgres: openPgliteMemory,
    signal: stop.signal,
    async workload(w) {
      stop.abort(new Error('interrupted'))
      await w.sleep('1s')
      hasGoneOn = true
    },
  })

  await assert.rejects(simulation, /interrupted/)
  assert.equal(hasGoneOn, false)
})

/** Runs a scenario that sends SIGINT to the command during its third run. */
async function interrupt(
  t: TestContext,
  passes: boolean,
  ...options: readonly string[]
): Promise<Exit> {
  const files = await project(t, {
    'app.sim.js': `const kill = process.kill.bind(process, process.pid, 'SIGINT')
let runs = 0
export const scenario = {
  programs: {},
  faults: [],
  allow: { emptyWorkload: true },
  workload: (w) => w.concurrently(8, () => w.sleep('1s')),
  finally: { 'it holds': () => (++runs === 3 && kill(), ${passes}) },
}`,
  })
  return files.holdfast('sim', 'app.sim.js', '--seeds', '19', ...options)
}

test('after Ctrl-C during a search in one process, the finished seeds and their violation are reported', async (t) => {
  const { code, output } = await interrupt(t, false, '--keep-going')

  assert.match(output, /^[2-4] seeds, .*✗ it holds.*FAIL/s)
  assert.equal(code, 1)
})

if (isFull)
  test('after Ctrl-C without a violation, the exit code says that the search was interrupted', async (t) => {
    const { code, output } = await interrupt(t, true)

    assert.match(output, /^[2-4] seeds, /)
    assert.equal(code, 130)
  })

test('after Ctrl-C during the shrinking, the whole run is reported', async (t) => {
  const { code, output } = await interrupt(t, false)

  assert.match(
    output,
    /^1 seed, .*FAIL.*not shrunk, because the command was interrupted.*holdfast replay/s,
  )
  assert.equal(code, 1)
})
