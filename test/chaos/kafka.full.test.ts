/**
 * Sends 20,000 events through three Kafka brokers to three consumer processes, while leaders and
 * consumers are killed, paused and restarted. Half of the events use an edge, and half a shared topic.
 *
 * A killed broker also loses its copy of these topics, as it would lose its page cache in a power failure.
 * On a push, `kafka-topics.system.test.ts` and the broker's conformance suite check these faults with one broker.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { glob, truncate } from 'node:fs/promises'
import { after, before, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Admin } from '@platformatic/kafka'
import { Pool } from 'pg'
import { eventually } from '../support/eventually.ts'
import { KafkaCluster } from '../support/kafka-server.ts'
import { Deployment } from '../support/kafka-shop/deployment.ts'
import { NODE_FLAGS } from '../support/node-options.ts'

const KEYS_PER_EVENT = 50
const STEPS = 200
const EVENTS = 2 * KEYS_PER_EVENT * STEPS
const ROUNDS = 4

/** Longer than the session timeout of 10 seconds. */
const PAUSE_MS = 15_000

let cluster: KafkaCluster

before(async () => {
  cluster = await KafkaCluster.start(3)
})

after(async () => cluster.stop())

/** One instance of `ledger`. */
class Instance {
  readonly #shop: Deployment
  #child: ChildProcess | undefined

  constructor(shop: Deployment) {
    this.#shop = shop
  }

  async restart(signal: NodeJS.Signals): Promise<void> {
    await this.stop(signal)
    const env = { ...process.env, ...this.#shop.environment, HOLDFAST_SERVICES: 'ledger' }
    const child = fork(new URL('../support/kafka-shop/consumer.ts', import.meta.url), {
      env,
      execArgv: [...NODE_FLAGS],
    })
    this.#child = child
    assert.equal((await Promise.race([once(child, 'message'), once(child, 'exit')]))[0], 'ready')
  }

  signal(signal: NodeJS.Signals): void {
    assert.ok(this.#child?.kill(signal), 'a consumer has crashed')
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (this.#child === undefined) return
    const exited = once(this.#child, 'exit')
    this.signal(signal)
    this.#child = undefined
    await exited
  }
}

/** Waits until all replicas are in sync, and returns the leaders of the shop's partitions. */
async function findLeaders({ name }: Deployment): Promise<readonly number[]> {
  const admin = new Admin({ clientId: 'test', bootstrapBrokers: cluster.brokers, retries: 30 })
  let leaders: number[] = []
  await eventually(async () => {
    const { topics } = await admin.metadata({
      topics: [`holdfast-${name}.orders.ledger`, `${name}.out`],
      forceUpdate: true,
    })
    const partitions = [...topics.values()].flatMap((each) => each.partitions)
    leaders = partitions.map(({ leader }) => leader)
    return partitions.every(({ isr, replicas }) => isr.length === replicas.length)
  }, 'all replicas are in sync')
  await admin.close()
  return leaders
}

/** Runs the load and the faults, until each partition is consumed or stopped. */
async function runChaos(shop: Deployment): Promise<void> {
  await using resources = new AsyncDisposableStack()
  shop.environment['HOLDFAST_PUBLIC_TIMEOUT_MS'] = '60000'
  await shop.start('orders')
  const orders = resources.adopt(
    new Pool({ connectionString: shop.environment['DATABASE_URL_ORDERS'] }).on('error', () => {}),
    async (pool) => pool.end(),
  )
  const consumers = [0, 1, 2].map(() =>
    resources.adopt(new Instance(shop), async (each) => each.stop('SIGKILL')),
  )
  await Promise.all(consumers.map(async (each) => each.restart('SIGKILL')))
  let n = 0
  const send = async (steps: number, intervalMs: number): Promise<void> => {
    for (const last = n + steps; n < last; await pause(intervalMs)) {
      n += 1
      for (const event of ['placed', 'shipped'] as const)
        await shop.send(event, stepOfEachKey(event, n))
    }
  }
  const waitForAcknowledgments = async (): Promise<void> =>
    eventually(async () => {
      const unsent = await orders.query(
        'select from hf.outbox union all select from hf.waiting_event limit 1',
      )
      return unsent.rowCount === 0
    }, 'Kafka has acknowledged every event')
  for (let round = 0; round < ROUNDS; round += 1) {
    const [paused, killed, restarted] = [0, 1, 2].map((each) => consumers[(round + each) % 3])
    const leader = cluster.servers[(await findLeaders(shop))[round] ?? -1]
    assert.ok(paused && killed && restarted && leader)
    await send(10, 0)
    // While all consumers are paused, some acknowledged events exist only in Kafka.
    for (const each of consumers) each.signal('SIGSTOP')
    await send(5, 0)
    await waitForAcknowledgments()
    await send(5, 0)
    await leader.kill()
    for await (const file of glob(`${leader.dataDirectory}/*${shop.name}.*/*.log`))
      await truncate(file)
    for (const each of [killed, restarted]) each.signal('SIGCONT')
    leader.start()
    await Promise.all([
      leader.ready(),
      send(STEPS / ROUNDS - 20, 800),
      pause(PAUSE_MS).then(() => paused.signal('SIGCONT')),
      pause(3_000).then(async () => restarted.restart('SIGTERM')),
      pause(8_000).then(async () => killed.restart('SIGKILL')),
    ])
  }
  await waitForAcknowledgments()
  await eventually(async () => {
    if ((await shop.count()) >= EVENTS) return true
    const stopped = await shop.count('hf.kafka_position where problem is not null')
    return (
      stopped > 0 &&
      (await shop.count('hf.kafka_position where problem is null and next_offset < end_offset')) ===
        0
    )
  }, 'each partition is consumed or stopped')
}

function stepOfEachKey(prefix: string, n: number): { key: string; n: number }[] {
  return Array.from({ length: KEYS_PER_EVENT }, (_, index) => ({ key: `${prefix}${index}`, n }))
}

test('with three replicas, each event takes effect once and in order (kafkajs#335, kafkajs#1568)', async () => {
  await using shop = await Deployment.create('replicated', cluster.url, 3)
  await runChaos(shop)

  const expected = Array.from({ length: STEPS }, (_, index) => index + 1)
  for (const [key, steps] of Object.entries(await shop.seen(EVENTS)))
    assert.deepEqual(steps, expected, key)
})

test('with one replica, the same faults lose acknowledged events, and the consumer stops', async (context) => {
  await using shop = await Deployment.create('single', cluster.url, 1)
  await runChaos(shop)
  assert.ok((await shop.count("hf.kafka_position where problem like '%lost acknowledged%'")) > 0)

  // Events are still missing after the consumer has continued to the last event of every key.
  await shop.start('ledger', { isLooped: true })
  await eventually(async () => {
    await shop.ledger.query(
      'update hf.kafka_position set is_loss_accepted = true where problem is not null',
    )
    return (await shop.count(`seen where n = ${STEPS}`)) === 2 * KEYS_PER_EVENT
  }, 'every key has reached its last event')
  const lost = EVENTS - (await shop.count())
  context.diagnostic(`${lost} of ${EVENTS} events were lost`)
  assert.ok(lost > 0)
})
