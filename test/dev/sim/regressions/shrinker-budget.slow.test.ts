/**
 * Faults are called "needed" only if the shrinker has shown that they are.
 */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test, type TestContext } from 'node:test'
import { byLevel } from '../../../support/level.ts'
import { type Project, project } from '../../../support/sim-project.ts'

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

test('a search that ran out of budget says so in the text, the JSON and the HTML', async (t) => {
  const files = await failingAfter(t, 20, 600)

  const [text, json] = await Promise.all([files.sim(...SIM), files.sim(...SIM, '--json')])
  const { failureReport } = JSON.parse(json.output)
  const html = await readFile(files.url(failureReport.file), 'utf8')

  assert.equal(failureReport.isMinimal, false)
  assert.match(text.output, /FAIL.*reproduces with \d+ of \d+ faults, not fully shrunk/)
  for (const report of [text.output, json.output, html]) {
    assert.match(report, /ran out of budget, so fewer faults may be enough/)
    assert.doesNotMatch(report, /faults needed|The failure needs/)
  }
})

test('a search that finished says how many faults are needed', async (t) => {
  const { output } = await (await failingAfter(t, 2, byLevel({ push: 150, full: 600 }))).sim(...SIM)

  assert.match(output, /FAIL.* 2 of \d+ faults needed/)
})
