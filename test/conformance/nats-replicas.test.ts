/**
 * Three NATS servers keep the same of each edge, whatever one of them has forgotten.
 *
 * Goal: what one replica throws away and another keeps would come late, or never, once that one leads.
 * Method: the queues are used as the relay uses them, and then each server leads the stream in turn and says
 * what it has.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { type JetStreamManager, jetstreamManager } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { PARTITIONS } from '../../packages/holdfast/src/outbox/index.ts'
import type { ReceivedMessage } from '../../packages/holdfast/src/messaging/index.ts'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/world/index.ts'
import { NatsQueues } from '../../packages/holdfast/src/adapters/nats/queues.ts'
import { EDGE, waitUntil } from '../support/broker-rig.ts'
import { eventSystem } from '../support/event-world.ts'
import { NatsCluster } from '../support/nats-server.ts'

const nowhere = {
  send: () => Promise.reject(new Error('there is no network')),
  listen: () => Promise.reject(new Error('there is no network')),
}
const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, network: nowhere }
const { signal } = new AbortController()
/** So long a put may last, in ms: a cluster one of whose servers was killed elects leaders first. */
const PUT_MS_MAX = 30_000
/** So long a take waits for something, in ms. */
const TAKE_MS_MAX = 5_000

let cluster: NatsCluster | undefined

async function opened(prefix: string, messagesMax: number): Promise<NatsQueues> {
  const layout = { prefix, replicas: 3, messagesMax, bytesMax: 16_777_216 }
  const address = { servers: cluster?.urls ?? [], name: prefix, connection: {} }
  const queues = new NatsQueues(world, layout, address)
  await queues.open(eventSystem().system.eventEdges.filter(({ name }) => name === EDGE))
  return queues
}

/**
 * Does this with a connection of its own. Whether there is JetStream is not asked first: while the servers
 * elect a leader, nobody answers that.
 */
async function asking<T>(
  ask: (manager: JetStreamManager, connection: NatsConnection) => Promise<T>,
): Promise<T> {
  const servers = (cluster?.urls ?? []).map((each) => each.slice(7))
  const connection = await connect({ servers })
  try {
    return await ask(await jetstreamManager(connection, { checkAPI: false }), connection)
  } finally {
    await connection.close()
  }
}

/** What each server says that it keeps of a stream, once it leads it. */
async function keptByEach(stream: string): Promise<Readonly<Record<string, string>>> {
  const found: Record<string, string> = {}
  await asking(async (manager, connection) => {
    await waitUntil('each server has led', async () => {
      const info = await manager.streams.info(stream).catch(() => undefined)
      const leader = info?.cluster?.leader
      if (info === undefined || leader === undefined) return false
      found[leader] ??= `${info.state.messages} messages, the last is ${info.state.last_seq}`
      await connection.request(`$JS.API.STREAM.LEADER.STEPDOWN.${stream}`).catch(() => {})
      return Object.keys(found).length === 3
    })
  })
  return found
}

/** A server that has the stream and does not lead it. */
async function followerOf(stream: string): Promise<string> {
  let found: string | undefined
  await asking(async (manager) =>
    waitUntil('the stream says who follows', async () => {
      const info = await manager.streams.info(stream).catch(() => undefined)
      found = info?.cluster?.replicas?.[0]?.name
      return found !== undefined
    }),
  )
  return found ?? assert.fail()
}

/** The next of a partition, done; a consumer whose server was killed needs a moment. */
async function nextOf(queues: NatsQueues, partition: number): Promise<string> {
  let taken: ReceivedMessage | undefined
  await waitUntil(`partition ${partition} gives something`, async () => {
    taken = await queues.take({ edge: EDGE, partition }, TAKE_MS_MAX, signal).catch(() => undefined)
    return taken !== undefined
  })
  await taken?.ack()
  return String(Buffer.from(taken?.body ?? []))
}

describe('replicas of a stream', () => {
  before(async () => {
    cluster = await NatsCluster.start(3)
  })

  after(async () => cluster?.stop())

  test('S5: a parcel that is put twice is the same for each, though one was killed in between', async () => {
    const queues = await opened('twice', 1_000)
    const queue = { edge: EDGE, partition: 0 }
    const put = async (id: string): Promise<void> =>
      queues.put(queue, { id, type: 'text/plain', body: Buffer.from(id) }, PUT_MS_MAX)
    const next = async (): Promise<string> => nextOf(queues, 0)
    try {
      await put('a')
      assert.equal(await next(), 'a')
      const follower = cluster?.server(await followerOf('twice-orders-inventory'))
      await follower?.kill()
      follower?.start()
      await follower?.ready()

      await put('a')
      await put('b')
      await put('c')

      const seen = [await next()]
      while (seen.at(-1) !== 'c') {
        // oxlint-disable-next-line no-await-in-loop -- one after the other.
        seen.push(await next())
      }
      assert.deepEqual(
        seen.filter((each) => each !== 'a'),
        ['b', 'c'],
      )
      const kept = await keptByEach('twice-orders-inventory')
      assert.equal(new Set(Object.values(kept)).size, 1, JSON.stringify(kept))
      assert.match(Object.values(kept)[0] ?? '', /^0 messages/)
    } finally {
      await queues.close()
    }
  })

  test('S5: a stream that is as full as it may be goes on, and loses nothing', async () => {
    const queues = await opened('full', 20)
    const many = 150
    const parts = Array.from({ length: PARTITIONS }, (_, part) => part)
    const ids = Array.from({ length: many }, (_, n) => String(n))
    let refusals = 0
    const write = async (partition: number): Promise<void> => {
      for (const id of ids) {
        const parcel = { id, type: 'text/plain', body: Buffer.from(id) }
        // oxlint-disable-next-line no-await-in-loop -- one after the other.
        await waitUntil(`${id} has room`, async () => {
          try {
            await queues.put({ edge: EDGE, partition }, parcel, PUT_MS_MAX)
            return true
          } catch (error) {
            if (!isHoldfastError(error, 'HF_BROKER_FULL')) throw error
            refusals += 1
            return false
          }
        })
      }
    }
    const read = async (part: number): Promise<string[]> => {
      const seen: string[] = []
      // oxlint-disable-next-line no-await-in-loop -- one after the other.
      while (seen.length < many) seen.push(await nextOf(queues, part))
      return seen
    }
    try {
      const writing = Promise.all(parts.map(write))
      const seen = await Promise.all(parts.map(read))
      await writing

      assert.ok(refusals > 0, 'the stream was never full')
      for (const each of seen) assert.deepEqual(each, ids)
      const kept = await keptByEach('full-orders-inventory')
      assert.equal(new Set(Object.values(kept)).size, 1, JSON.stringify(kept))
    } finally {
      await queues.close()
    }
  })
})
