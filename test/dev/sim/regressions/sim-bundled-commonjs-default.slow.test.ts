/**
 * Bundlers mark their CommonJS output with the tag `Module`, which does not make it an ES module.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ask } from '../../../support/sim-program.ts'
import { project } from '../../../support/sim-project.ts'

test('the default import of such a module is its module.exports, as in Node.js', async (t) => {
  const files = await project(t, {
    'bundle.cjs': `Object.defineProperty(exports, Symbol.toStringTag, { value: 'Module' })\nexports.greeting = 'hello'`,
    'app.js': `import bundle, { greeting } from './bundle.cjs'
const late = await import('./bundle.cjs')
export const fetch = () => Response.json([bundle.greeting, greeting, late.default.greeting])`,
  })

  assert.deepEqual(await ask({ entry: files.url('app.js') }), ['hello', 'hello', 'hello'])
})
