/**
 * `holdfast sim` reports a violation only if it reproduces in a fresh process.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { isFull } from '../../support/level.ts'
import { counting } from './counter/system.ts'
import { type Project, project } from '../../support/sim-project.ts'

const SYSTEM = new URL('./counter/system.ts', import.meta.url).href

/** A service whose processes initialize a package, and a scenario that checks how often they have. */
async function counted(t: TestContext, check: string, options = ''): Promise<Project> {
  return project(t, {
    'node_modules/registry/package.json': '{"name":"registry","type":"module","main":"index.js"}',
    'node_modules/registry/index.js': 'export let opened = 0\nexport const open = () => ++opened',
    'system.js': `import { open } from 'registry'
open()
export * from '${SYSTEM}'`,
    'app.sim.js': `import { opened } from 'registry'
import { counter } from '${SYSTEM}'
let count
export const scenario = {
  faults: [],
  instances: { counter: 1 },
  workload: async (w) => {
    await w.client(counter).count({})
    // The command line has opened it once, to load the system.
    count = Math.max(1, opened - 1)
  },
  finally: { 'the count is right': () => ${check} },
  ${options}
}`,
  })
}

const SIM = ['sim', 'app.sim.js', '--seeds', '3', '--workers', '1']

test('a failure that depends on an earlier seed is reported as leaking state, not as a violation', async (t) => {
  const { code, output } = await (await counted(t, 'count === 1')).holdfast(...SIM)

  assert.match(output, /HF_SIM_STATE_LEAK.*the count is right.*seed 2.*not isolated: registry/)
  assert.match(output, /fix .*`isolatedPackages`/)
  assert.doesNotMatch(output, /FAIL|holdfast replay|no violation|seeds? failed/)
  assert.equal(code, 3)
})

if (isFull)
  test('with several workers and --json, the leak is an error and there are no violations', async (t) => {
    const files = await counted(t, 'count === 1')

    const { output } = await files.holdfast(...SIM, '--seeds', '20', '--workers', '2', '--json')

    const { violations, failureReport, error } = JSON.parse(output.split('\n', 1)[0] ?? '')
    assert.deepEqual([violations, failureReport, error.code], [[], undefined, 'HF_SIM_STATE_LEAK'])
  })

test('isolating the package fixes it', async (t) => {
  const files = await counted(t, 'count === 1', "isolatedPackages: ['registry']")

  const { code, output } = await files.holdfast(...SIM)

  assert.equal(code, 0, output)
})

if (isFull)
  test('a real failure that leaked state hides from the shrinker has a replay command that fails', async (t) => {
    const files = await counted(t, 'count !== 1')

    const { code, output } = await files.holdfast(...SIM)
    const [, replay = ''] = /holdfast (replay .*)/.exec(output) ?? []
    const replayed = await files.holdfast(...replay.split(' '))

    assert.match(output, /FAIL.*the count is right/)
    assert.match(replayed.output, /violation found/)
    assert.deepEqual([code, replayed.code], [1, 1])
  })

test('simulate() rejects `isolatedPackages` where it would have no effect', async () => {
  await assert.rejects(
    simulate(counting, { isolatedPackages: ['registry'], workload: () => undefined }),
    {
      code: 'HF_CONFIG_INVALID',
      message: /`isolatedPackages` has no effect/,
    },
  )
})
