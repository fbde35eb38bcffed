/**
 * Goal: what a hunt has found is told, whatever happens to the hunt. Method: the command line, on a scenario
 * that always fails and of which each worker dies in its second part, in folders that take nothing.
 */
import assert from 'node:assert/strict'
import { spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'

const MORTAL = `
  let runs = 0
  // Kept from before the simulation: what a load calls ends its simulated process alone.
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

suite('what was found is told', () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-hunted-')))
  const sim = (...options: readonly string[]): SpawnSyncReturns<string> => {
    const main = new URL('../../packages/holdfast/src/cli/main.ts', import.meta.url).pathname
    const flags = ['--conditions=holdfast-src', main, 'sim', 'mortal.sim.ts', ...options]
    const env = { ...process.env, NO_COLOR: '1' }
    return spawnSync(process.execPath, flags, { cwd: root, encoding: 'utf8', env })
  }

  before(() => {
    writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
    writeFileSync(join(root, 'mortal.sim.ts'), MORTAL)
  })

  after(() => rmSync(root, { recursive: true }))

  test('K1: where nothing can be written, the violation is told with its token', () => {
    writeFileSync(join(root, '.holdfast'), 'no folder')

    const { status, stdout, stderr } = sim('--seeds', '1')

    rmSync(join(root, '.holdfast'))
    assert.equal(status, 1, stderr)
    assert.match(stdout, /the till is empty/)
    assert.match(stdout, /replay {3}holdfast replay hf1\.1\.\S+ mortal\.sim\.ts/)
    assert.match(stderr, /^! could not save the results in \.holdfast\/sim: .*\n$/)
  })

  test('R3: what was finished before a worker died is told, and so is a seed that was remembered', () => {
    mkdirSync(join(root, '.holdfast/sim'), { recursive: true })
    writeFileSync(join(root, 'seeds.txt'), 'mortal, 40, -, it was empty\n')

    const { status, stdout, stderr } = sim('--seeds', '40', '--workers', '2')

    assert.equal(status, 1, stderr)
    assert.match(stdout, /\d seeds \(40, \d/)
    assert.match(stderr, /a simulation worker failed: it exited with SIGKILL/)
  })

  test('a mode that the others would ignore is refused', () => {
    for (const other of ['--duration', '--check-determinism'])
      assert.match(sim(other, '1', '--mode', 'exhaustive-crash').stderr, /--mode .* cannot be used with/)
  })
})
