/**
 * Tests that `holdfast sim` reports the violations that it found even if the fuzzing run itself
 * fails. The scenario always fails, each worker dies in its sixth run, and the results
 * directory may be unwritable.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { spawnCli } from '../../support/command-line.ts'
import { withoutHeartbeat } from '../../support/heartbeat.ts'

const CRASHING_SCENARIO = `
  let runs = 0
  // Captured before the simulation starts. Inside it, process.kill ends only a simulated process.
  const { pid } = process
  const kill = process.kill.bind(process)
  export const scenario = {
    programs: {},
    workload: async () => {
      runs += 1
      if (process.connected && runs > 5) kill(pid, 'SIGKILL')
      throw new Error('the till is empty')
    },
  }`

suite('reporting violations when the fuzzing run fails', () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-hunted-')))
  const sim = async (...options: readonly string[]) =>
    spawnCli(['sim', 'crashing.sim.ts', ...options], {}, root)

  before(() => {
    writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
    writeFileSync(join(root, 'crashing.sim.ts'), CRASHING_SCENARIO)
  })

  after(() => rmSync(root, { recursive: true }))

  test('failed-save-hides-no-violation: a violation is reported with its repro token even if the results cannot be saved', async () => {
    writeFileSync(join(root, '.holdfast'), 'not a directory')

    const { code, out, errors } = await sim('--seeds', '1')

    rmSync(join(root, '.holdfast'))
    assert.equal(code, 1, errors)
    assert.match(out, /the till is empty/)
    assert.match(out, /replay {3}holdfast replay hf1\.1\.\S+ crashing\.sim\.ts/)
    assert.match(
      withoutHeartbeat(errors),
      /^Shrinking seed 1, .*: holdfast replay hf1\.1\.none crashing\.sim\.ts\n! could not save the results in \.holdfast\/sim: .*\n$/,
    )
  })

  test('abort-returns-finished-runs: seeds that finished before a worker died are reported, including a seed from the corpus', async () => {
    mkdirSync(join(root, '.holdfast/sim'), { recursive: true })
    writeFileSync(join(root, 'seeds.txt'), 'crashing, 40, -, it was empty\n')

    const { code, out, errors } = await sim('--seeds', '40', '--workers', '2', '--keep-going')

    assert.equal(code, 1, errors)
    assert.match(out, /\d seeds \(1, 40, \d/)
    assert.match(out, /^also ran {2}1 saved regression seed \(40\)$/m)
    assert.match(errors, /a simulation worker failed: it exited with SIGKILL/)
  })
})
