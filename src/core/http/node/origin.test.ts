import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatOrigin, toListenError } from './origin.ts'

const errorWithCode = (code: string): Error => Object.assign(new Error(code), { code })

test('an IPv6 address is enclosed in brackets', () => {
  assert.equal(formatOrigin('::1', 4007), 'http://[::1]:4007')
  assert.equal(formatOrigin('127.0.0.1', 4007), 'http://127.0.0.1:4007')
})

test('a port in use and a non-local host produce different error codes', () => {
  assert.equal(toListenError('0.0.0.0', 4000, errorWithCode('EADDRINUSE')).code, 'HF_PORT_IN_USE')
  assert.equal(toListenError('nowhere', 4000, errorWithCode('ENOTFOUND')).code, 'HF_CONFIG_INVALID')
})
