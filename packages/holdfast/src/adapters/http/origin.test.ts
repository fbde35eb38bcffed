import assert from 'node:assert/strict'
import { test } from 'node:test'
import { originOf, unopened } from './origin.ts'

const failing = (code: string): Error => Object.assign(new Error(code), { code })

test('an address of the sixth version stands in brackets, or it would be no URL', () => {
  assert.equal(originOf('::1', 4007), 'http://[::1]:4007')
  assert.equal(originOf('127.0.0.1', 4007), 'http://127.0.0.1:4007')
})

test('a port that is taken is not confused with a host that is none of this machine', () => {
  assert.equal(unopened('0.0.0.0', 4000, failing('EADDRINUSE')).code, 'HF_PORT_IN_USE')
  assert.equal(unopened('nowhere', 4000, failing('ENOTFOUND')).code, 'HF_CONFIG_INVALID')
})
