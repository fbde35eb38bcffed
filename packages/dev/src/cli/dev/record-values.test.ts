import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { devHooks } from 'holdfast/internal'
import { recordValues } from './record-values.ts'

test('nothing is recorded outside development and tests', () => {
  // An earlier simulation in this process may have set hooks of its own.
  const before = { ...devHooks }
  for (const NODE_ENV of ['production', 'staging', ''])
    assert.equal(
      recordValues({ NODE_ENV }, () => assert.fail()),
      undefined,
    )
  assert.deepEqual(devHooks, before)
})

test('the runtime only calls the hooks, so nothing in production can set one', () => {
  const otherUses = globSync('src/**/*.ts').flatMap((file) => {
    const code = readFileSync(file, 'utf8').replaceAll(/^(import|export) \{[^}]*\} from/gm, '')
    return code.match(/\bdevHooks\b(?!\.\w+\?\.\().*/g) ?? []
  })

  assert.deepEqual(otherUses, ['devHooks: RuntimeHooks = {}'])
})
