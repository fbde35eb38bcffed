/**
 * Fuzzes response validation to check that a caller receives only values that match the contract.
 * The test mutates the bytes, fields, headers and status of a valid response, with retries
 * disabled, and validates each output again independently.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { z } from 'zod'
import { edge } from '../model/edge.ts'
import type { WireResponse } from '../../core/base/world/network.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { payments } from '../../../test/support/payments.ts'
import { charge } from '../../../test/support/scripted-server.ts'
import { createClient } from './client.ts'

const singleAttemptEdge = edge(payments, {
  only: 'all',
  deadline: '1s',
  ops: { authorize: { retry: { maxAttempts: 1 }, breaker: false } },
})
const Output = z.strictObject({ authId: z.string() })

const VALID: WireResponse = {
  status: 201,
  headers: { 'content-type': 'application/json' },
  body: new TextEncoder().encode('{"authId":"a1","more":[1,{"deep":null}]}'),
}

type Mutation = (response: WireResponse) => WireResponse

const mutateBytes = (change: (bytes: number[]) => void): Mutation => {
  return (response) => {
    const bytes = [...response.body]
    change(bytes)
    return { ...response, body: Uint8Array.from(bytes) }
  }
}

const at = fc.nat(VALID.body.length)
const mutation: fc.Arbitrary<Mutation> = fc.oneof(
  fc.tuple(at, fc.nat(255)).map(([index, byte]) => mutateBytes((all) => (all[index] = byte))),
  fc
    .tuple(at, fc.nat(10))
    .map(([index, count]) => mutateBytes((all) => void all.splice(index, count))),
  fc
    .tuple(at, fc.constantFrom('"', '{', '}', '\\u0000', ',"authId":2', '\u{feff}', '1e999', ' '))
    .map(([index, text]) => mutateBytes((all) => void all.splice(index, 0, ...Buffer.from(text)))),
  at.map((length) => mutateBytes((all) => void all.splice(length))),
  fc.json().map<Mutation>((text) => (response) => ({ ...response, body: Buffer.from(text) })),
  fc.json().map<Mutation>((text) => (response) => ({
    ...response,
    body: Buffer.from(`{"authId":${text}}`),
  })),
  fc.constant<Mutation>((response) => ({ ...response, body: new Uint8Array() })),
  fc
    .constantFrom('text/html', '', 'application/jsonp', 'application/json; charset=utf-16', 'x')
    .map<Mutation>((type) => (response) => ({ ...response, headers: { 'content-type': type } })),
  fc
    .integer({ min: 100, max: 999 })
    .map<Mutation>((status) => (response) => ({ ...response, status })),
  fc
    .record({
      'retry-after': fc.constantFrom('-1', '1e9', '999999999', 'soon', ''),
      'holdfast-retry': fc.constantFrom('never', 'always', ''),
      'content-encoding': fc.constantFrom('gzip', 'identity'),
    })
    .map<Mutation>((more) => (response) => ({
      ...response,
      headers: { ...response.headers, ...more },
    })),
)

async function callWithResponse(response: WireResponse) {
  const world = new ManualWorld()
  await world.network.listen({ host: 'payments', port: 1 }, async () => response)
  const call = createClient({ world, resolve: () => 'http://payments:1' })
  return world.run(call.outcome(singleAttemptEdge.authorize, charge))
}

test('every mutated response either matches the schema or is reported as a failure', async () => {
  const seen = { done: 0, invalid: 0, failed: 0 }
  await fc.assert(
    fc.property(fc.array(mutation, { minLength: 1, maxLength: 3 }), async (mutations) => {
      const response = mutations.reduce((each, mutate) => mutate(each), VALID)
      const outcome = await callWithResponse(response)
      const isSuccess = response.status >= 200 && response.status <= 299
      if (outcome.kind === 'ok') {
        assert.ok(isSuccess)
        assert.ok(Output.safeParse(outcome.value).success, JSON.stringify(outcome.value))
        assert.equal(outcome.degraded, false)
        seen.done += 1
      } else {
        assert.ok('error' in outcome, 'a mutation must not produce a business error')
        const { code, message } = outcome.error
        if (isSuccess) assert.deepEqual([outcome.kind, code], ['unknown', 'HF_RESPONSE_INVALID'])
        else assert.match(code, /^HF_(RESPONSE_INVALID|CALL_(FAILED|CLIENT_ERROR|REJECTED))$/)
        assert.ok(message.length < 1_000, 'untrusted text must be truncated')
        seen[isSuccess ? 'invalid' : 'failed'] += 1
      }
    }),
    { numRuns: 1_500 },
  )
  for (const [kind, count] of Object.entries(seen)) assert.ok(count > 50, `${kind}: ${count}`)
})
