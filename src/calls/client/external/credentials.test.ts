import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { apiEdge, recordingClient } from '../../../../test/support/external-service.ts'
import { json } from '../../../../test/support/scripted-server.ts'
import type { CredentialsSource } from '../../model/external-credentials.ts'

/** A provider that accepts only the token that it issued last. Tokens last 100 seconds. */
async function provider(source?: CredentialsSource) {
  const state = { issued: 0, valid: '', rejectsAll: false }
  const issue: CredentialsSource = async () => {
    state.valid = `t${(state.issued += 1)}`
    return { headers: { authorization: `Bearer ${state.valid}` }, expiresInMs: 100_000 }
  }
  const client = await recordingClient(
    ['api'],
    async (request) => {
      const isValid =
        !state.rejectsAll && request.headers['authorization'] === `Bearer ${state.valid}`
      return json(isValid ? 200 : 401, { id: 'ch_1' })(request)
    },
    { credentials: { api: source ?? issue } },
  )
  const callMany = async (count: number): Promise<readonly string[]> => {
    const calls = Array.from({ length: count }, async () =>
      client.call.outcome(apiEdge.unkeyed, {}),
    )
    return (await client.world.run(Promise.all(calls))).map(({ kind }) => kind)
  }
  return { ...client, state, callMany }
}

test('one-credential-renewal-at-once: concurrent calls share one token', async () => {
  const { callMany, state } = await provider()

  assert.deepEqual(await callMany(3), ['ok', 'ok', 'ok'])
  assert.equal(state.issued, 1)
})

test('expired-credentials-are-never-used: a token is reused, and renewed shortly before it expires', async () => {
  const { callMany, state, world, sent } = await provider()
  await callMany(1)

  await world.advance(89_000)
  await callMany(1)
  assert.equal(state.issued, 1)
  await world.advance(2_000)
  await callMany(1)
  assert.deepEqual([state.issued, sent.length], [2, 3])
})

test('one-resend-after-401: after a 401, concurrent commands without a key share one renewal and succeed', async () => {
  const { callMany, state } = await provider()
  await callMany(1)
  state.valid = 'revoked'

  assert.deepEqual(await callMany(3), ['ok', 'ok', 'ok'])
  assert.equal(state.issued, 2)
})

test('one-resend-after-401, renewals-are-rate-limited: a provider that rejects every token causes one renewal', async () => {
  const { callMany, state, sent } = await provider()
  state.rejectsAll = true

  assert.deepEqual([await callMany(1), await callMany(1)], [['failed'], ['failed']])
  assert.deepEqual(
    sent.map(({ headers }) => headers['authorization']),
    ['Bearer t1', 'Bearer t2', 'Bearer t2'],
  )
})

test('one-credential-renewal-at-once: a source that hangs fails the call without effect, and is invoked again later', async () => {
  let count = 0
  const { callMany, state, world } = await provider(async () =>
    (count += 1) === 1 ? new Promise(() => {}) : { headers: { Authorization: 'Bearer fixed' } },
  )
  state.valid = 'fixed'

  assert.deepEqual(await callMany(1), ['failed'])
  await world.advance(5_000)
  assert.deepEqual(await callMany(1), ['ok'])
})

test('errors-contain-no-credentials: no error contains a secret', async () => {
  const sources: readonly [CredentialsSource, RegExp][] = [
    [() => Promise.reject(new TypeError('hunter2')), /threw TypeError/],
    [() => ({ headers: { authorization: 'hunter2\n' } }), /valid values/],
    [() => JSON.parse('{"headers":{"a":"hunter2"},"expiresInMs":"60000"}'), /valid values/],
  ]
  await Promise.all(
    sources.map(async ([source, reason]) => {
      const { outcome, sent } = await provider(source)

      const result = await outcome(apiEdge.unkeyed, {})

      assert.ok(result.kind === 'failed')
      assert.match(result.error.detail, reason)
      assert.doesNotMatch(inspect(result, { depth: 10 }), /hunter2/)
      assert.deepEqual(sent, [])
    }),
  )
})

test('credentials for an unknown service are rejected', async () => {
  await assert.rejects(
    recordingClient(['api'], undefined, { credentials: { apj: { a: 'b' } } }),
    /'apj'/,
  )
})
