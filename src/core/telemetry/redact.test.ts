import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toDate } from '../base/world/timestamp.ts'
import { redactFields, redactText } from './redact.ts'

test('secrets and payloads are redacted at any depth, and similar names are kept', () => {
  const nested = { headers: { Authorization: 'a', 'x-api-key': 'b', 'Set-Cookie': 'c' } }
  const fields = {
    list: [nested],
    access_token: 'd',
    input: 'e',
    event: {},
    state: 'open',
    tokens: 3,
  }

  assert.deepEqual(redactFields(fields), {
    list: [
      {
        headers: {
          Authorization: '[redacted]',
          'x-api-key': '[redacted]',
          'Set-Cookie': '[redacted]',
        },
      },
    ],
    access_token: '[redacted]',
    input: '[redacted]',
    event: '[redacted]',
    state: 'open',
    tokens: 3,
  })
})

test('a number or a boolean is not a payload, but can be a secret', () => {
  const kept = { rows: 3, prepared: true, nested: { output: 0 } }
  const hidden = { pin: 1234, cvv: 123, cardNumber: 4242, rows: [3], body: '3', input: { n: 3 } }

  assert.deepEqual(redactFields(kept), kept)
  assert.deepEqual(new Set(Object.values(redactFields(hidden))), new Set(['[redacted]']))
})

test('credentials in a text are redacted', () => {
  const text = 'Bearer s3cr3t-s3cr3t postgres://u:s3cr3t@db/x eyJhbGci.s3cr3t.x ?token=s3cr3t&a=1'

  assert.doesNotMatch(redactText(text), /s3cr3t/)
  assert.equal(redactText('Basic authentication failed'), 'Basic authentication failed')
})

test('a database error and its wrapper lose their row values, and keep the SQLSTATE', () => {
  const cause = Object.assign(new Error('invalid input: "x\n    at ada@example.com"'), {
    severity: 'ERROR',
    code: '22P02',
    detail: 'Key (email)=(ada@example.com) already exists.',
  })

  const json = JSON.stringify(redactFields(new Error('params: ada@example.com', { cause })))

  assert.doesNotMatch(json, /ada@/)
  assert.match(json, /22P02.*redact\.test\.ts/)
})

test('any value becomes bounded JSON', () => {
  const circular: Record<string, unknown> = { text: 'x'.repeat(1e6) }
  for (let n = 0; n < 50; n += 1) circular[`self${n}`] = circular
  const odd = {
    big: 1n,
    bytes: new Uint8Array(3),
    date: toDate(0),
    get broken() {
      throw new Error('no')
    },
  }

  assert.ok(JSON.stringify(redactFields({ circular, many: Array(1e6).fill(1) })).length < 50_000)
  assert.deepEqual(redactFields(odd), {
    big: '1',
    bytes: '[3 bytes]',
    date: '1970-01-01T00:00:00.000Z',
    broken: '[unreadable]',
  })
})

test('many long texts do not add up to a huge line', () => {
  const notes = Array.from({ length: 150 }, () => 'a note '.repeat(300))

  assert.ok(JSON.stringify(redactFields({ notes })).length < 20_000)
})

test('a password with a slash in a URL, and a quoted secret, are redacted', () => {
  const json = JSON.stringify({ password: 'a "b" s3cr3t', user: 'ada' })
  const kept = 'http://localhost:3000/@ada redis://cache:6379,https://host/@ada {"tokens":"3"}'

  assert.equal(redactText('postgres://app:s3/x+Y=@db/app'), 'postgres://app:[redacted]@db/app')
  assert.equal(redactText(json), '{"password":"[redacted]","user":"ada"}')
  for (const text of [
    'postgres://app:1234/s3cr3t@db',
    'https://ada@example.com:a/s3cr3t@host',
    JSON.stringify(JSON.stringify({ accessToken: 's3cr3t' })),
    "{ api_key: 's3cr3t' }",
    '{"secret": "s3cr3t',
  ])
    assert.doesNotMatch(redactText(text), /s3cr3t/)
  assert.equal(redactText(kept), kept)
})

test('an error keeps the first few errors that it combines, without their row values', () => {
  const fromServer = Object.assign(new Error('ada@example.com'), { severity: 'ERROR' })
  const many = Array.from({ length: 9 }, (_, n) => new Error(`host ${n}`))
  const body = new AggregateError([fromServer, ...many], fromServer.message)

  const json = JSON.stringify(redactFields(new SuppressedError(new Error('close failed'), body)))

  assert.match(json, /host 0.*host 3.*close failed/)
  assert.doesNotMatch(json, /ada@|host 4/)
})

test('a secret is removed from an assignment, a list, a header and a query', () => {
  for (const text of [
    'bearer s3cr3t-s3cr3t',
    "password = 's3cr3t'",
    'password="a s3cr3t"',
    '{"cardNumber":"s3cr3t"}',
    '{"set-cookie":["sid=s3cr3t"]}',
    'x-api-key: s3cr3t',
    '/maps?key=s3cr3t',
  ])
    assert.doesNotMatch(redactText(text), /s3cr3t/)
})
