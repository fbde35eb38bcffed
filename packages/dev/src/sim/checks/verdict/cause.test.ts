import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from 'holdfast/internal'
import { isEnvironmental } from './cause.ts'

for (const code of ['HF_JOB_INTERRUPTED', 'HF_ATTEMPT_TIMEOUT'] as const)
  test(`${code} is a bug only if no fault can have slowed the work down`, () => {
    const chain = [new HoldfastError(code, { detail: 'too slow' })]

    assert.equal(isEnvironmental(chain, { external: [], fired: ['process-pause'] }), true)
    assert.equal(isEnvironmental(chain, { external: [], fired: ['clock-skew'] }), false)
  })
