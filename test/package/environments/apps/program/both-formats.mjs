/**
 * Checks that `import` and `require` return the very same values, for each entry point that is named as an argument.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'

for (const name of process.argv.slice(2)) {
  const imported = await import(name)
  const required = createRequire(import.meta.url)(name)
  assert.deepEqual(Object.keys(imported), Object.keys(required).toSorted())
  for (const key of Object.keys(required)) assert.equal(imported[key], required[key], key)
}
