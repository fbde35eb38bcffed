/**
 * Faults are called "needed" only if the shrinker has shown that they are.
 */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test, type TestContext } from 'node:test'
import { isFull } from '../../support/level.ts'
import { type Project, project } from '../../support/sim-project.ts'

/** A scenario that fails once `failures` of its requests have been refused. */
async function failingAfter(t: TestContext, failures: number, requests: number): Promise<Project> {
  return project(t, {
    'app.js': 'export const fetch = () => new Response()',
    'app.sim.js': `let failed
export const scenario = {
  programs: { app: { entry: new URL('app.js', import.meta.url) } },
  faults: ['connection-refused'],
  workload: async (w) => {
    failed = 0
    for (let n = 0; n < ${requests}; n += 1) await w.request('app', { path: '/' }).catch(() => (failed += 1))
  },
  finally: { 'few requests fail': () => failed < ${failures} },
}`,
  })
}

const SIM = ['app.sim.js', '--seeds', '6']

const RAN_OUT = /ran out of budget, so fewer faults may be enough/
const NEEDED = /faults needed|The failure needs/

test('a search that ran out of budget says so in the text and the HTML', async (t) => {
  const files = await failingAfter(t, 20, 600)

  const { output } = await files.sim(...SIM)
  const [page = ''] = /\S+\.html/.exec(output) ?? []

  assert.match(output, /FAIL.*reproduces with \d+ of \d+ faults, not fully shrunk/)
  for (const report of [output, await readFile(files.url(page), 'utf8')]) {
    assert.match(report, RAN_OUT)
    assert.doesNotMatch(report, NEEDED)
  }
})

if (isFull)
  test('a search that ran out of budget says so in the JSON', async (t) => {
    const { output } = await (await failingAfter(t, 20, 600)).sim(...SIM, '--json')

    assert.equal(JSON.parse(output).failureReport.isMinimal, false)
    assert.match(output, RAN_OUT)
    assert.doesNotMatch(output, NEEDED)
  })

// On a push, `explain.slow.test.ts` checks the summary of a search that finished.
if (isFull)
  test('a search that finished says how many faults are needed', async (t) => {
    const { output } = await (await failingAfter(t, 2, 600)).sim(...SIM)

    assert.match(output, /FAIL.* 2 of \d+ faults needed/)
  })
