/**
 * The starter scenario of a JavaScript program had TypeScript syntax, and did not load.
 */
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { loadTarget } from '../../../../packages/dev/src/cli/sim/load-target.ts'
import { project } from '../../../support/sim-project.ts'
import { NOTHING_CHANGED, sweepSome } from '../sweep/sweep-some.ts'

for (const [entry, scenarioFile] of [
  ['app.js', 'app.sim.js'],
  ['app.cjs', 'app.sim.mjs'],
] as const) {
  test(`the starter for ${entry} runs when it is saved as ${scenarioFile}`, async (t) => {
    const files = await project(t, {
      [entry]: `process.getBuiltinModule('node:http').createServer((_, response) => response.end('ok')).listen(3000)`,
    })
    const path = fileURLToPath(files.url(entry))
    const fix = await loadTarget(path).catch((error: { readonly fix: string }) => error.fix)
    assert.ok(typeof fix === 'string' && fix.includes(`create ${scenarioFile}`))
    await writeFile(files.url(scenarioFile), fix.slice(fix.indexOf('\n\n')))

    const { findings, unchecked } = await sweepSome(await loadTarget(path), /./)

    // The program responds, but the starter's flow only reads.
    assert.deepEqual([findings, unchecked], [[], [NOTHING_CHANGED]])
  })
}
