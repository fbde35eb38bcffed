/**
 * Tests that slow uploads do not block other requests, and that a request rejected for lack of time
 * gets the right retry hint. Each test runs one stage alone and controls the bodies and the clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IncomingRequest } from '../../core/base/world/network.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { paymentsService } from '../../../test/support/payments.ts'
import { createReply } from '../../core/http/problem-details.ts'
import { createRequestContext, type ServerContext, type Stage } from './types.ts'
import { UPLOADS_MAX } from './load-shedding.ts'
import { composePipeline } from './run-pipeline.ts'
import { type PendingRequest, LoadMonitor } from './load-monitor.ts'
import { body, deadline } from './stages.ts'
import { createRouter } from './router.ts'

const readEmpty = (): Uint8Array => Buffer.from('{}')

/** A final stage that always responds with 200. */
const work: Stage['create'] = () => ({ onRequest: () => createReply(200, 'null', false) })

test('uploads that never finish leave room for requests whose bodies have arrived', async () => {
  const service = paymentsService()
  const serviceContext = { world: new ManualWorld(), service }
  // These stages read no other fields of the server context.
  const server = { serviceContext, router: createRouter(service) } as unknown as ServerContext
  const pipeline = composePipeline(
    [body, work].map((create) => ({ name: '', why: '', create })),
    server,
  )
  const send = async (readBody: IncomingRequest['readBody']): Promise<number> => {
    const headers = { 'content-type': 'application/json' }
    const { signal } = new AbortController()
    const request = { method: 'POST', path: '/payments/authorize', headers, readBody, signal }
    return (await pipeline(createRequestContext(server, request))).status
  }
  const { promise: never, resolve: end } = Promise.withResolvers<Uint8Array>()
  const slow = async (): Promise<number> => send(() => never)

  const uploads = Array.from({ length: UPLOADS_MAX }, slow)
  const rejected = await slow()
  const complete = await send(() => Buffer.from('{}'))
  end(Buffer.from('{}'))

  assert.deepEqual([rejected, complete], [503, 200])
  assert.deepEqual(new Set(await Promise.all(uploads)), new Set([200]))
  assert.equal(await slow(), 200)
})

test('a request that would be late because of the queue is retried elsewhere, and one that would be late anywhere is not', async () => {
  const world = new ManualWorld()
  const service = paymentsService()
  const loadMonitor = new LoadMonitor(world)
  // This stage reads no other fields of the server context.
  const server = { serviceContext: { world, service }, loadMonitor, router: createRouter(service) }
  const pipeline = composePipeline(
    [deadline, work].map((create) => ({ name: '', why: '', create })),
    server as unknown as ServerContext,
  )
  const retryHintFor = async (ms: number): Promise<string | undefined> => {
    const headers = { 'holdfast-deadline-ms': `${ms}` }
    const { signal } = new AbortController()
    const request = {
      method: 'POST',
      path: '/payments/authorize',
      headers,
      readBody: readEmpty,
      signal,
    }
    const { status, headers: responseHeaders } = await pipeline(
      createRequestContext(server as unknown as ServerContext, request),
    )
    return status === 200 ? 'admitted' : responseHeaders['holdfast-retry']
  }
  const longDeadline: PendingRequest = { operation: 'authorize', untilMs: 60_000, importance: 9 }
  for (let index = 0; index < 20; index += 1) {
    const admitted = loadMonitor.enter(longDeadline, () => {})
    await world.advance(50)
    loadMonitor.leave(admitted)
  }
  const queue = Array.from({ length: 30 }, () => loadMonitor.enter(longDeadline, () => {}))
  for (const admitted of queue) loadMonitor.startWait(admitted)
  for (const admitted of queue.slice(0, 5)) {
    await world.advance(50)
    loadMonitor.endWait(admitted, 'database', 50 * admitted.position)
    loadMonitor.startHandler(admitted)
  }

  assert.equal(await retryHintFor(5_000), 'admitted')
  assert.equal(await retryHintFor(1_000), 'elsewhere')
  assert.equal(await retryHintFor(20), 'never')
})
