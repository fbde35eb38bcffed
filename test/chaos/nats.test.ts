/**
 * Three real NATS servers with a replicated stream, of which one or another is killed or stands still,
 * under load.
 *
 * Goal: no event that was committed is lost, each has its effect once, and order is kept per key, where
 * the broker's word counts and where the consumer's does.
 * Method: an emitter and a consumer on a real PostgreSQL, and no pause between events. Meanwhile the leader of
 * the stream is killed with -9 and started again, HOLDFAST_KILLS times (twenty at most, then nothing
 * new happens), and at the end each server stands still once for longer than its clients bear. A server
 * is killed only when the others have caught up: what is lost with a majority is no fault of anybody. In the
 * end neither client nor relay has left a connection or a timer behind.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import type { Acknowledgement } from '../../packages/holdfast/src/model/index.ts'
import { nats } from '../../packages/holdfast/src/adapters/nats/nats.ts'
import { byKey, Rig, waitUntil } from '../support/broker-rig.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { NatsCluster, natsVersion } from '../support/nats-server.ts'
import { held, nothingLeftSince } from './left-behind.ts'

const KILLS = Math.min(20, Number(process.env['HOLDFAST_KILLS'] ?? 2))
/** Longer than a client waits for an answer to its pings. */
const PAUSE_MS = 7_000
const KEYS = 6
/** Between two transactions, each with an event of every key, in ms. */
const REST_MS = 40
/** What a busy machine needs until every leader is elected and every wait has ended. */
const SETTLE_MS_MAX = 300_000

for (const acknowledged of ['broker', 'end-to-end'] as const) {
  const title = `acknowledged by ${acknowledged === 'broker' ? 'the broker' : 'the consumer'}`
  test(`${KILLS} kills of the leader and three pauses lose nothing, ${title}`, async (t) => {
    // The server of the databases outlives this test, and so is there before it.
    await freshPostgresUrl()
    const then = held()
    const cluster = await NatsCluster.start(3)
    try {
      const rig = await startRig(cluster, acknowledged)
      try {
        const load = new Load(rig)
        load.start()
        await harm(cluster, `${acknowledged}-orders-inventory`)
        await load.stop()
        const found = await load.compare().catch(async (error: unknown) => {
          t.diagnostic(await toldBy(cluster, `${acknowledged}-orders-inventory`).catch(String))
          throw error
        })
        t.diagnostic(`${found} (${natsVersion()})`)
      } finally {
        await rig.stop()
      }
    } finally {
      await cluster.stop()
    }
    await nothingLeftSince(then)
  })
}

async function startRig({ urls }: NatsCluster, ack: Acknowledgement): Promise<Rig> {
  const createBroker = nats({ servers: urls, replicas: 3, prefix: ack, bytesMax: 33_554_432 })
  const idle = { countStored: async () => 0, interrupt: async () => {} }
  return Rig.start(() => ({ createBroker, ...idle }), { ack })
}

/** An emitter that never rests. */
class Load {
  readonly #rig: Rig
  #isOver = false
  #emitted = 0
  #running: Promise<void> = Promise.resolve()

  constructor(rig: Rig) {
    this.#rig = rig
  }

  start(): void {
    this.#running = this.#run()
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await this.#running
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      this.#emitted += 1
      const n = this.#emitted
      const steps = Array.from({ length: KEYS }, (_, key) => ({ key: `k${key}`, n }))
      // oxlint-disable-next-line no-await-in-loop -- one transaction after the other.
      await this.#rig.emit('placed', steps)
      // oxlint-disable-next-line no-await-in-loop -- leaves room for the rest of the machine.
      await pause(REST_MS)
    }
  }

  /** Where those are that were not seen. */
  async #whereabouts(): Promise<string> {
    const waiting = await this.#rig.outboxRows()
    const seen = byKey(await this.#rig.seen())
    const lines = Array.from({ length: KEYS }, (_, at) => {
      const found = new Set(seen[`k${at}`])
      const missing = Array.from({ length: this.#emitted }, (_none, n) => n + 1).filter(
        (n) => !found.has(n),
      )
      return `k${at}: ${missing.length} of ${this.#emitted} were not seen: ${missing.slice(0, 20).join(' ')}`
    })
    return [
      ...lines,
      `${waiting.length} wait in the outbox: ${JSON.stringify(waiting.slice(0, 6))}`,
      `${(await this.#rig.deadLetters()).length} are dead`,
    ].join('\n')
  }

  /** What came of it, in words; fails if it is not what was emitted. */
  async compare(): Promise<string> {
    const all = KEYS * this.#emitted
    const isSeen = async (): Promise<boolean> => {
      await this.#rig.retryNow()
      return (await this.#rig.count()) >= all
    }
    await waitUntil(`${all} events are seen`, isSeen, SETTLE_MS_MAX).catch(
      async (error: unknown) => {
        throw new Error(await this.#whereabouts(), { cause: error })
      },
    )
    const seen = byKey(await this.#rig.seen())
    const wanted = Array.from({ length: this.#emitted }, (_, at) => at + 1)
    for (let key = 0; key < KEYS; key += 1) assert.deepEqual(seen[`k${key}`], wanted)
    assert.deepEqual(await this.#rig.deadLetters(), [])
    await waitUntil('the outbox is empty', async () => (await this.#rig.outboxRows()).length === 0)
    const retries = this.#rig.orders.telemetry.filter(
      ({ type }) => type === 'event.delivery_failed',
    ).length
    const doubles = this.#rig.inventory.telemetry.filter(
      (each) => each.type === 'event.consumed' && each.duplicate,
    ).length
    return `${all} events, each once and in order; ${retries} failed deliveries, ${doubles} duplicates swallowed`
  }
}

/** What NATS says about a stream and its consumers. */
async function toldBy({ urls }: NatsCluster, stream: string): Promise<string> {
  const connection = await connect({ servers: urls.map((each) => each.slice(7)), timeout: 5_000 })
  try {
    const manager = await jetstreamManager(connection)
    const { state } = await manager.streams.info(stream)
    const consumers = await manager.consumers.list(stream).next()
    return JSON.stringify({ state, consumers }, undefined, 1)
  } finally {
    await connection.close()
  }
}

async function harm(cluster: NatsCluster, stream: string): Promise<void> {
  for (let kill = 0; kill < KILLS; kill += 1) {
    const leader = cluster.server(await caughtUp(cluster, stream))
    await leader.kill()
    await pause(500 + Math.random() * 2_000)
    leader.start()
    await leader.ready()
  }
  for (const each of cluster.servers) {
    await caughtUp(cluster, stream)
    const goOn = each.pause()
    await pause(PAUSE_MS)
    goOn()
  }
}

/** The leader of the stream, once each of its replicas has all of it. */
async function caughtUp({ urls }: NatsCluster, stream: string): Promise<string> {
  let found = ''
  await waitUntil(
    `the replicas of ${stream} have caught up`,
    async () => {
      const servers = urls.map((each) => each.slice(7))
      const connection = await connect({ servers, timeout: 2_000 })
      try {
        const { cluster: raft } = await (await jetstreamManager(connection)).streams.info(stream)
        const { leader = '', replicas = [] } = raft ?? {}
        found = leader
        return leader !== '' && replicas.length === 2 && replicas.every(({ current }) => current)
      } catch {
        // While there is no leader, nobody can say who it is.
        return false
      } finally {
        await connection.close()
      }
    },
    SETTLE_MS_MAX,
  )
  return found
}
