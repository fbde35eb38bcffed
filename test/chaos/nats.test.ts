/**
 * Kills and pauses the servers of a real three-node NATS cluster with a replicated stream, under
 * load.
 *
 * No committed event may be lost, each must take effect once, and events with the same ordering key
 * must stay in order. The server is the one from Debian 13, because 2.9.10 does lose events here.
 *
 * A producer and a consumer run on a real PostgreSQL server and exchange events continuously.
 * Meanwhile, the stream leader is killed with `kill -9` and restarted HOLDFAST_KILLS times (at most
 * 20, because more adds no coverage). Each server is then paused once for longer than the client's
 * ping timeout. A server is killed only after the others have caught up, because NATS guarantees
 * nothing if a majority is lost. At the end, the client and the relay must not have leaked a
 * connection or a timer.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { nats } from '../../packages/holdfast/src/adapters/nats/nats.ts'
import { installTool } from '../../tools/test/install-servers.ts'
import { byKey, countPending, Rig, waitUntil } from '../support/broker-rig.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { byLevel } from '../support/level.ts'
import { NatsCluster } from '../support/nats-server.ts'
import { listActiveResources, assertNoLeaksSince } from './leak-detector.ts'

const KILLS = Math.min(20, Number(process.env['HOLDFAST_KILLS'] ?? byLevel({ push: 1, full: 2 })))
/** Longer than the client's ping timeout. */
const PAUSE_MS = 7_000
const KEYS = 6
/** The delay between transactions, in ms. Each transaction emits one event for every key. */
const EMIT_INTERVAL_MS = byLevel({ push: 200, full: 40 })
/** Long enough for leader elections and backoffs to finish on a busy machine. */
const SETTLE_MS_MAX = 300_000
const POLL_MS = 200
const STREAM = 'chaos-orders-inventory'

test('leader kills and three pauses lose no events', async (t) => {
  // The PostgreSQL server outlives this test, so start it before taking the baseline.
  await freshPostgresUrl()
  const baseline = listActiveResources()
  const cluster = await NatsCluster.start(3, ['-js'], installTool('nats-server-trixie'))
  try {
    const rig = await startRig(cluster)
    try {
      const producer = new Producer(rig)
      producer.start()
      await injectFaults(cluster, STREAM)
      await producer.stop()
      const found = await producer.verify().catch(async (error: unknown) => {
        t.diagnostic(await describeStream(cluster, STREAM).catch(String))
        throw error
      })
      t.diagnostic(found)
    } finally {
      await rig.stop()
    }
  } finally {
    await cluster.stop()
  }
  await assertNoLeaksSince(baseline)
})

async function startRig({ urls }: NatsCluster): Promise<Rig> {
  const createBroker = nats({
    servers: urls,
    replicas: 3,
    prefix: 'chaos',
    bytesMax: 33_554_432,
  })
  const idle = { countStored: async () => 0, interrupt: async () => {} }
  return Rig.start(() => ({ createBroker, ...idle }))
}

/** Emits events continuously until it is stopped. */
class Producer {
  readonly #rig: Rig
  #isStopped = false
  #emitted = 0
  #running: Promise<void> = Promise.resolve()

  constructor(rig: Rig) {
    this.#rig = rig
  }

  start(): void {
    this.#running = this.#run()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      this.#emitted += 1
      const n = this.#emitted
      const steps = Array.from({ length: KEYS }, (_, key) => ({ key: `k${key}`, n }))
      await this.#rig.emit('placed', steps)
      await pause(EMIT_INTERVAL_MS)
    }
  }

  /** Describes the events that were not consumed. */
  async #describeMissing(): Promise<string> {
    const seen = byKey(await this.#rig.seen())
    const lines = Array.from({ length: KEYS }, (_, at) => {
      const found = new Set(seen[`k${at}`])
      const missing = Array.from({ length: this.#emitted }, (_none, n) => n + 1).filter(
        (n) => !found.has(n),
      )
      return `k${at}: ${missing.length} of ${this.#emitted} were not consumed: ${missing.slice(0, 20).join(' ')}`
    })
    return [
      ...lines,
      `${await this.#rig.countUnsent()} are in the outbox`,
      `${await countPending(this.#rig.inventory.database)} wait at the consumer`,
      `${(await this.#rig.deadLetters()).length} are dead-lettered`,
    ].join('\n')
  }

  /** Asserts that the consumed events match the emitted ones, and returns a summary. */
  async verify(): Promise<string> {
    const all = KEYS * this.#emitted
    const isComplete = async (): Promise<boolean> => {
      await pause(POLL_MS)
      await this.#rig.retryNow()
      return (await this.#rig.count()) >= all
    }
    await waitUntil(`${all} events are consumed`, isComplete, SETTLE_MS_MAX).catch(
      async (error: unknown) => {
        throw new Error(await this.#describeMissing(), { cause: error })
      },
    )
    const seen = byKey(await this.#rig.seen())
    const expected = Array.from({ length: this.#emitted }, (_, at) => at + 1)
    for (let key = 0; key < KEYS; key += 1) assert.deepEqual(seen[`k${key}`], expected)
    assert.deepEqual(await this.#rig.deadLetters(), [])
    await waitUntil('the outbox is empty', async () => (await this.#rig.countUnsent()) === 0)
    const retries = this.#rig.orders.telemetry.filter(
      ({ type }) => type === 'event.delivery_failed',
    ).length
    const duplicates = this.#rig.inventory.telemetry.filter(
      (each) => each.type === 'event.consumed' && each.duplicate,
    ).length
    return `${all} events, each once and in order; ${retries} failed deliveries, ${duplicates} duplicates ignored`
  }
}

/** Returns the state of a stream and its consumers, as reported by NATS. */
async function describeStream({ urls }: NatsCluster, stream: string): Promise<string> {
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

async function injectFaults(cluster: NatsCluster, stream: string): Promise<void> {
  for (let kill = 0; kill < KILLS; kill += 1) {
    const leader = cluster.server(await waitForReplicas(cluster, stream))
    await leader.kill()
    await pause(500 + Math.random() * 2_000)
    leader.start()
    await leader.ready()
  }
  for (const each of cluster.servers) {
    await waitForReplicas(cluster, stream)
    const resume = each.pause()
    await pause(PAUSE_MS)
    resume()
  }
}

/** Waits until all replicas of the stream are current, and returns the leader. */
async function waitForReplicas({ urls }: NatsCluster, stream: string): Promise<string> {
  let found = ''
  await waitUntil(
    `the replicas of ${stream} have caught up`,
    async () => {
      await pause(POLL_MS)
      const servers = urls.map((each) => each.slice(7))
      const connection = await connect({ servers, timeout: 2_000 })
      try {
        const { cluster: raft } = await (await jetstreamManager(connection)).streams.info(stream)
        const { leader = '', replicas = [] } = raft ?? {}
        found = leader
        return leader !== '' && replicas.length === 2 && replicas.every(({ current }) => current)
      } catch {
        // The request fails while the stream has no leader.
        return false
      } finally {
        await connection.close()
      }
    },
    SETTLE_MS_MAX,
  )
  return found
}
