/**
 * Goal: who sends slowly does not keep out those who do not, and who is refused for lack of time is told where
 * there may be some. Method: one hop alone, and callers whose bodies and time the test decides.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IncomingRequest } from '../../world/index.ts'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { paymentsService } from '../../../../../test/support/payments.ts'
import { reply } from '../protocol/problem-details.ts'
import { arrive, type Entrance, type Hop } from './types.ts'
import { SENDING_MAX } from './load-shedding.ts'
import { passThrough } from './run-pipeline.ts'
import { type Newcomer, Pressure } from './load-monitor.ts'
import { body, deadline } from './stages.ts'
import { router } from './router.ts'

const readEmpty = (): Uint8Array => Buffer.from('{}')

/** The work behind the hop. */
const work: Hop['step'] = () => ({ pass: () => reply(200, 'null', false) })

test('who never ends his bodies leaves places to those who sent theirs', async () => {
  const service = paymentsService()
  const site = { world: new ManualWorld(), service }
  // These hops ask for nothing else of an entrance.
  const entrance = { site, router: router(service) } as unknown as Entrance
  const way = passThrough(
    [body, work].map((step) => ({ name: '', why: '', step })),
    entrance,
  )
  const send = async (readBody: IncomingRequest['readBody']): Promise<number> => {
    const headers = { 'content-type': 'application/json' }
    const { signal } = new AbortController()
    const request = { method: 'POST', path: '/payments/authorize', headers, readBody, signal }
    return (await way(arrive(entrance, request))).status
  }
  const { promise: never, resolve: end } = Promise.withResolvers<Uint8Array>()
  const slow = async (): Promise<number> => send(() => never)

  const sending = Array.from({ length: SENDING_MAX }, slow)
  const refused = await slow()
  const honest = await send(() => Buffer.from('{}'))
  end(Buffer.from('{}'))

  assert.deepEqual([refused, honest], [503, 200])
  assert.deepEqual(new Set(await Promise.all(sending)), new Set([200]))
  assert.equal(await slow(), 200)
})

test('who would wait too long here is sent elsewhere, and who could wait nowhere is not', async () => {
  const world = new ManualWorld()
  const service = paymentsService()
  const pressure = new Pressure(world)
  // This hop asks for nothing else of an entrance.
  const entrance = { site: { world, service }, pressure, router: router(service) }
  const way = passThrough(
    [deadline, work].map((step) => ({ name: '', why: '', step })),
    entrance as unknown as Entrance,
  )
  const adviceWithin = async (ms: number): Promise<string | undefined> => {
    const headers = { 'holdfast-deadline-ms': `${ms}` }
    const { signal } = new AbortController()
    const request = {
      method: 'POST',
      path: '/payments/authorize',
      headers,
      readBody: readEmpty,
      signal,
    }
    const { status, headers: said } = await way(arrive(entrance as unknown as Entrance, request))
    return status === 200 ? 'welcome' : said['holdfast-retry']
  }
  const patient: Newcomer = { operation: 'authorize', untilMs: 60_000, importance: 9 }
  for (let index = 0; index < 20; index += 1) {
    const stay = pressure.enter(patient, () => {})
    // oxlint-disable-next-line no-await-in-loop -- one after the other: each has the process to itself
    await world.advance(50)
    pressure.leave(stay)
  }
  const queue = Array.from({ length: 30 }, () => pressure.enter(patient, () => {}))
  for (const stay of queue) pressure.waits(stay)
  for (const stay of queue.slice(0, 5)) {
    // oxlint-disable-next-line no-await-in-loop -- one is called after the other
    await world.advance(50)
    pressure.waited(stay, 'database', 50 * stay.place)
    pressure.begins(stay)
  }

  assert.equal(await adviceWithin(5_000), 'welcome')
  assert.equal(await adviceWithin(1_000), 'elsewhere')
  assert.equal(await adviceWithin(20), 'never')
})
