import assert from 'node:assert/strict'
import { test } from 'node:test'
import { digestOf } from './compared-body.ts'
import { mayHoldSecret } from './request-secrets.ts'

const check = (body: unknown): boolean => mayHoldSecret(new URLSearchParams(), body)

test('a body that cannot be inspected may hold a secret', () => {
  const bytes = Buffer.from('tulip77')
  const unnamed = ['tulip77', 1234, bytes, digestOf(bytes), ['ada', 'tulip77']]
  const nested = [{ query: 'mutation { signUp(password: "a") }' }, { data: '{"password":"a"}' }]
  const forms = [[['password', 'a']], [['file', 'key.txt', digestOf(bytes)]]]
  for (const body of [...unnamed, ...nested, ...forms]) assert.ok(check(body), JSON.stringify(body))
})

test('an empty body, and one with ordinary fields, holds none', () => {
  const empty = [undefined, null, '', digestOf(new Uint8Array()), [], {}]
  const ordinary = [{ note: 'I forgot my password.' }, [{ cents: 5 }], [['cents', '5']]]
  for (const body of [...empty, ...ordinary]) assert.ok(!check(body), JSON.stringify(body))
})
