import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fetchText, recordingService, smallWorld } from '../../../../../test/support/small-world.ts'
import type { ProcessMain } from '../kernel/process.ts'

/** Creates a process that sends one request with the given deadline. */
function singleRequestClient(responses: string[], deadlineMs: number): ProcessMain {
  return async ({ world }) =>
    void responses.push(await fetchText(world, 'http://b', '/', deadlineMs))
}

/** Creates a server that responds only after the caller has disconnected. */
function hangingServer(aborted: string[]): ProcessMain {
  return async ({ world, name }) => {
    await world.network.listen({ host: name, port: 80 }, async ({ signal }) => {
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      aborted.push(name)
      return { status: 200, headers: {}, body: new Uint8Array() }
    })
  }
}

test('refused-request-is-never-served: no duplicate of a request is served after its connection was refused', async () => {
  const [responses, served]: [string[], string[]] = [[], []]
  const plan = ['duplicate:a>b#0', 'connection-refused:a>b#0']
  const world = smallWorld(
    { a: singleRequestClient(responses, 500), b: recordingService(served) },
    { plan },
  )

  await world.run(1_000)

  assert.deepEqual([responses, served], [['HF_CALL_NOT_SENT'], []])
})

test('refused-request-is-never-served: a request is not reported as not sent after a duplicate was served', async () => {
  const [responses, served]: [string[], string[]] = [[], []]
  const plan = ['duplicate:a>b#0', 'delay:a>b#0']
  const world = smallWorld(
    { a: singleRequestClient(responses, 5_000), b: recordingService(served) },
    { plan },
  )

  await world.run(150)
  world.processes.get('b')?.crash('test')
  await world.run(3_000)

  assert.deepEqual([responses, served], [['HF_CONNECTION_LOST'], ['b#1 /']])
})

test('abort-reaches-every-handler: a server that receives a request after the caller aborted also sees the abort', async () => {
  const aborted: string[] = []
  const world = smallWorld(
    { a: singleRequestClient([], 100), b: hangingServer(aborted) },
    { plan: ['delay:a>b#0'] },
  )

  await world.run(3_000)

  assert.deepEqual(aborted, ['b#1'])
})

test('abort-reaches-every-handler: an abort during a partition reaches the server after the link heals', async () => {
  const aborted: string[] = []
  const world = smallWorld({ a: singleRequestClient([], 300), b: hangingServer(aborted) })

  await world.run(100)
  world.network.links.cut('a', 'b', 1_000)
  await world.run(900)
  assert.deepEqual(aborted, [])
  await world.run(3_000)

  assert.deepEqual(aborted, ['b#1'])
})

test('header-names-arrive-in-lowercase: header names arrive in lowercase, as they do in Node.js', async () => {
  const seen: unknown[] = []
  const world = smallWorld({
    a: async ({ world: { network } }) => {
      const { headers } = await network.send('http://b', {
        method: 'GET',
        path: '/',
        headers: { 'Idempotency-Key': 'k' },
        body: undefined,
        signal: new AbortController().signal,
        responseBytesMax: 1_000,
      })
      seen.push(headers)
    },
    b: async ({ world: { network }, name }) => {
      await network.listen({ host: name, port: 80 }, async ({ headers }) => {
        seen.push(headers)
        return { status: 200, headers: { 'Retry-After': '2' }, body: new Uint8Array() }
      })
    },
  })

  await world.run(100)

  assert.deepEqual(seen, [{ 'idempotency-key': 'k' }, { 'retry-after': '2' }])
})
