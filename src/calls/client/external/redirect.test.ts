import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '../client.ts'
import type { WireHandler } from '../../../core/base/world/network.ts'
import { apiEdge, externalService, respond } from '../../../../test/support/external-service.ts'
import { ManualWorld } from '../../../../test/support/manual-world.ts'
import { respondAfter, json, notSent } from '../../../../test/support/scripted-server.ts'

const ok = json(200, { id: 'ch_1' })
const redirect = (status: number, location = '/next'): WireHandler => respond(status, { location })

for (const status of [301, 302, 303, 307, 308]) {
  test(`a query follows a relative ${status}`, async () => {
    const { outcome, sent } = await externalService(redirect(status, 'moved?a=1#top'), ok)

    assert.equal((await outcome(apiEdge.read, {})).kind, 'ok')
    assert.deepEqual([sent[1]?.method, sent[1]?.path], ['GET', '/v1/moved?a=1'])
  })
}

for (const status of [307, 308]) {
  test(`only-unprocessed-requests-are-resent: a ${status} repeats a command with its body, key and credentials`, async () => {
    const { outcome, sent } = await externalService(redirect(status, 'http://api:1/next'), ok)

    assert.equal((await outcome(apiEdge.charge, {})).kind, 'ok')
    const [first, second] = sent.map(({ method, headers, body }) => ({ method, headers, body }))
    assert.deepEqual(second, first)
    assert.equal(sent[1]?.path, '/next')
  })
}

test('a 303 fetches the result of a command without its body or key', async () => {
  const { outcome, sent } = await externalService(redirect(303), ok)

  assert.equal((await outcome(apiEdge.charge, {})).kind, 'ok')
  const { method, body, headers } = sent[1] ?? assert.fail()
  assert.deepEqual(
    [method, body, headers['idempotency-key'], headers['content-type']],
    ['GET', undefined, undefined, undefined],
  )
})

for (const [status, operation] of [
  [301, apiEdge.unkeyed],
  [302, apiEdge.charge],
  [303, apiEdge.notify],
] as const) {
  test(`redirected-command-may-have-run: a ${status} for '${operation.operation.name}' is not followed, and its effect is unknown`, async () => {
    const { outcome, sent } = await externalService(redirect(status), ok)

    const result = await outcome<typeof operation.operation>(operation, {})

    assert.ok(result.kind === 'unknown')
    assert.equal(result.error.code, 'HF_CALL_REDIRECTED')
    assert.equal(result.error.response?.headers['location'], '/next')
    assert.equal(sent.length, 1)
  })
}

for (const [name, second] of Object.entries({
  'a refused connection': notSent,
  'a 404': respond(404),
  'a 429': respond(429),
  'a 503': respond(503),
  'a 307 to another origin': redirect(307, 'http://other/'),
})) {
  test(`redirected-command-may-have-run: ${name} after a 303 is unknown, and an unkeyed command is not repeated`, async () => {
    const { outcome, sent } = await externalService(redirect(303), second)

    assert.equal((await outcome(apiEdge.unkeyed, {})).kind, 'unknown')
    assert.equal(sent.length, 2)
  })
}

test('redirected-command-may-have-run: a mapped status after a 303 is not a business error of the command', async () => {
  const { outcome } = await externalService(redirect(303), respond(404), notSent)

  assert.equal((await outcome(apiEdge.charge, {})).kind, 'unknown')
})

for (const location of [
  'http://other:1/a',
  'http://api:2/a',
  '//other/a',
  String.raw`/\other/a`,
  'http://api:1@other/a',
  'blob:http://api:1/a',
  'http://[',
  '',
]) {
  test(`redirects-stay-on-origin: a redirect to '${location}' is not followed`, async () => {
    const { outcome, sent } = await externalService(redirect(307, location), ok)

    const result = await outcome(apiEdge.charge, {})

    assert.ok(result.kind === 'failed')
    assert.equal(result.error.code, 'HF_CALL_REDIRECTED')
    assert.equal(sent.length, 1)
  })
}

test('redirects-stay-on-origin: HTTPS is not downgraded', async () => {
  const world = new ManualWorld()
  const origins: string[] = []
  const send = async (origin: string) => {
    origins.push(origin)
    return { status: 308, headers: { location: 'http://api/next' }, body: new Uint8Array() }
  }
  const { clock, timers, random } = world
  const call = createClient({
    world: { clock, timers, random, network: { send, listen: () => assert.fail() } },
    resolve: () => 'https://api',
    external: ['api'],
  })

  await assert.rejects(world.run(call(apiEdge.read, {})), /another origin/)
  assert.deepEqual(origins, ['https://api'])
})

test('a redirect loop ends after five redirects and is not retried', async () => {
  const { outcome, sent } = await externalService(redirect(302))

  const result = await outcome(apiEdge.read, {})

  assert.ok(result.kind === 'failed')
  assert.match(result.error.message, /limit of 5 redirects/)
  assert.equal(sent.length, 6)
})

test('all redirects share one deadline', async () => {
  const service = await externalService(
    respondAfter((): ManualWorld => service.world, 2_000, redirect(307)),
  )

  const result = await service.outcome(apiEdge.unkeyed, {})

  assert.ok(result.kind === 'unknown')
  assert.equal(result.error.code, 'HF_CALL_TIMEOUT')
  assert.ok(service.world.clock.monotonicMs() <= 5_000)
})
