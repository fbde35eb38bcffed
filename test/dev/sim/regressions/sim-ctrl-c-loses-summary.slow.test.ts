/**
 * Ctrl-C never discards what `holdfast sim` has found, whatever it is doing at the time.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { isFull } from '../../../support/level.ts'
import { type Exit, project } from '../../../support/sim-project.ts'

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

test('during a search in one process, the finished seeds and their violation are reported', async (t) => {
  const { code, output } = await interrupt(t, false, '--keep-going')

  assert.match(output, /^[2-4] seeds, .*✗ it holds.*FAIL/s)
  assert.equal(code, 1)
})

if (isFull)
  test('without a violation, the exit code says that the search was interrupted', async (t) => {
    const { code, output } = await interrupt(t, true)

    assert.match(output, /^[2-4] seeds, /)
    assert.equal(code, 130)
  })

test('during the shrinking, the whole run is reported', async (t) => {
  const { code, output } = await interrupt(t, false)

  assert.match(
    output,
    /^1 seed, .*FAIL.*not shrunk, because the command was interrupted.*holdfast replay/s,
  )
  assert.equal(code, 1)
})
