import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { TraceValues } from './trace-values.ts'

const request = { traceId: 't', spanId: 'request' }
const sql = { traceId: 't', spanId: 'sql' }
const HIDDEN = '[redacted]'

function serverError(code: string, message: string, detail = ''): Error {
  return Object.assign(new Error(message), { severity: 'ERROR', code, detail })
}

test('a secret is removed from the whole trace, even if it is recognized later', () => {
  const values = new TraceValues({ STRIPE_KEY: 'sk_12345678', REGION: 'eu-central-1' })
  values.add(request, { credentials: ['presented'] })
  values.add(request, { user: { id: 'ada' } })
  values.add(request, { input: { long: Array(5_000).fill(0), password: 'hunter2', pin: 4711 } })
  const secrets = ['presented', 'hunter2', 4711, 'sk_12345678', 'issued', 'a/session', '{"otp":1}']
  values.addStatements(sql, 'request', [{ text: 'insert', params: [...secrets, 'eu-central-1'] }])
  const headers = { 'content-type': 'application/json' }
  const body = Buffer.from('{"token":"issued"}')
  values.add(request, {
    response: { status: 200, headers, body, cookies: ['s=a%2Fsession; Secure'] },
  })

  const read = values.read('t')
  assert.deepEqual(Object.values(read['sql']?.parameters ?? {}), [
    ...secrets.map(() => HIDDEN),
    'eu-central-1',
  ])
  assert.deepEqual(read['request']?.output, { token: HIDDEN })
})

test('a statement with a secret column shows no value, and an error shows no whole row', () => {
  const values = new TraceValues({})
  const statements = [{ text: 'update users set password_hash = $1', params: ['abc'] }]
  values.addStatements(sql, 'request', statements)

  assert.deepEqual(values.read('t')['sql'], { parameters: { $1: HIDDEN } })
  assert.equal(
    values.addError(sql, statements, serverError('22P02', 'bad: "abc"', 'abc')),
    `22P02: bad: ${HIDDEN}`,
  )
  assert.equal(values.addError(sql, [], serverError('23502', 'null', 'row (abc)')), '23502: null')
})

test('streams, iterators and getters are not read', () => {
  const values = new TraceValues({})
  const input = {
    node: Readable.from(['a']),
    web: new ReadableStream(),
    iterable: { [Symbol.asyncIterator]: assert.fail },
    toJSON: assert.fail,
    get lazy(): never {
      return assert.fail()
    },
  }
  values.add(request, { input })

  assert.deepEqual(values.read('t')['request']?.input, {
    node: '[stream]',
    web: '[stream]',
    iterable: '[stream]',
    toJSON: '[function]',
    lazy: '[getter]',
  })
  assert.deepEqual([input.node.readableDidRead, input.web.locked], [false, false])
})

test('a value, a trace and the store are bounded', () => {
  const values = new TraceValues({})
  const input: unknown[] = Array(20).fill('x '.repeat(950))
  input.unshift(input)
  const size = (): number => JSON.stringify(values.read('t')).length

  values.add(request, { input })
  assert.ok(size() < 20_000)
  for (let index = 0; index < 100; index += 1)
    values.add({ traceId: 't', spanId: `${index}` }, { input })
  assert.ok(size() < 600_000)
  for (let index = 0; index < 1_100; index += 1)
    values.add({ traceId: `${index}`, spanId: 's' }, { input })
  assert.deepEqual(values.read('t'), {})
})
