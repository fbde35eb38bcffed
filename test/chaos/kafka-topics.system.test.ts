/**
 * Tests shared topics, security and operations on one real Kafka broker. A reference such as
 * `kafkajs#562` names a bug report of a Node.js client (ADR 0095).
 */
import assert from 'node:assert/strict'
import { readdir, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import {
  AclOperations,
  AclPermissionTypes,
  Admin,
  Consumer,
  Producer,
  ResourcePatternTypes,
  ResourceTypes,
  stringSerializers,
} from '@platformatic/kafka'
import { subscribe, withPrepare } from 'holdfast'
import {
  type BrokerFactory,
  contract,
  external,
  type RunningSystem,
  serve,
  service,
  sql,
  system,
  topic,
} from 'holdfast/services'
import { kafka } from 'holdfast/kafka'
import { Pool } from 'pg'
import { z } from 'zod'
import { fetchApi } from '../../src/extensions/kafka/client/fetch.ts'
import { diagnose } from '../../src/cli/doctor/doctor.ts'
import { PARTITIONS } from '../../src/core/events/outbox/partition.ts'
import { cert } from '../support/certificate.ts'
import { runCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { KafkaCluster, runKafkaClass } from '../support/kafka-server.ts'
import { Deployment } from '../support/kafka-shop/deployment.ts'
import { shardedShop } from '../support/kafka-shop/sharded/system.ts'
import { declareShop, type Step } from '../support/kafka-shop/system.ts'
import { byLevel, isFull } from '../support/level.ts'

let cluster: KafkaCluster
let admin: Admin
let producer: Producer<string, string, string, string>

const client = () => ({
  clientId: 'test',
  bootstrapBrokers: cluster.brokers,
  retries: 100,
  retryDelay: 100,
  metadataMaxAge: 0,
})

before(async () => {
  cluster = await KafkaCluster.start(1, ['orders', 'ledger'])
  admin = new Admin(client())
  producer = new Producer({ ...client(), serializers: stringSerializers })
})

after(async () => {
  await Promise.all([admin.close(), producer.close()])
  await cluster.stop()
})

async function createTopic(
  name: string,
  partitions = 1,
  settings: Record<string, string> = {},
): Promise<void> {
  const configs = Object.entries(settings).map(([key, value]) => ({ name: key, value }))
  await admin.createTopics({ topics: [name], partitions, replicas: 1, configs })
}

async function addPartitions(name: string, count: number): Promise<void> {
  await admin.createPartitions({ topics: [{ name, count, assignments: null }] })
  await eventually(
    async () =>
      (await producer.metadata({ topics: [name], forceUpdate: true })).topics.get(name)
        ?.partitionsCount === count,
    'the partitions exist',
  )
}

async function deploy(name: string, partitions = 1, settings = {}): Promise<Deployment> {
  await createTopic(`${name}.in`, partitions, settings)
  return Deployment.create(name, cluster.url)
}

function toMessages({ name }: Deployment, key: string, numbers: readonly number[], partition = 0) {
  return numbers.map((n) => ({
    topic: `${name}.in`,
    partition,
    key,
    value: JSON.stringify({ key, n }),
  }))
}

async function write(...args: Parameters<typeof toMessages>): Promise<void> {
  await producer.send({ messages: toMessages(...args) })
}

async function writeKeys(name: string, n: number, ...keys: readonly string[]): Promise<void> {
  const messages = keys.map((key) => ({ topic: name, key, value: JSON.stringify({ key, n }) }))
  await producer.send({ messages })
}

async function resume(shop: Deployment): Promise<void> {
  const { code, errors } = await shop.cli('kafka', 'resume', 'ledger', `${shop.name}.in`)
  assert.equal(code, 0, errors)
}

async function waitForHealth({ services }: RunningSystem, code: string): Promise<void> {
  await eventually(async () => {
    const response = await fetch(`${services[0]?.origin}/readyz`)
    return (await response.text()).includes(code) && response.ok
  }, `health names ${code}`)
}

async function writeWithJava(name: string, steps: readonly Step[], codec = 'none'): Promise<void> {
  await runKafkaClass(
    [
      'org.apache.kafka.tools.ConsoleProducer',
      `--bootstrap-server=${cluster.brokers.join()}`,
      `--topic=${name}`,
      '--reader-property=parse.key=true',
      `--compression-codec=${codec}`,
    ],
    steps.map((each) => `${each.key}\t${JSON.stringify(each)}\n`).join(''),
  )
}

/** Returns the partition, headers, key and value of each message. */
async function readWithJava(name: string, count: number): Promise<string[][]> {
  const output = await runKafkaClass([
    'org.apache.kafka.tools.consumer.ConsoleConsumer',
    `--bootstrap-server=${cluster.brokers.join()}`,
    `--topic=${name}`,
    '--from-beginning',
    `--max-messages=${count}`,
    ...['partition', 'headers', 'key'].map((each) => `--formatter-property=print.${each}=true`),
  ])
  return output
    .trim()
    .split('\n')
    .map((line) => line.split('\t'))
}

const NOTHING_WAITS = 'not exists (select from hf.waiting_event)'

const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1)

// Each run of a Java tool takes seconds of CPU time.
if (isFull)
  test("Java's console producer writes messages that are consumed, with every codec (platformatic#282)", async () => {
    await using shop = await deploy('codecs', 2)
    const codecs = ['gzip', 'snappy', 'lz4', 'zstd']
    for (const key of codecs)
      await writeWithJava(
        'codecs.in',
        upTo(20).map((n) => ({ key, n })),
        key,
      )
    await shop.start('ledger')

    assert.deepEqual(await shop.seen(80), Object.fromEntries(codecs.map((key) => [key, upTo(20)])))
  })

if (isFull)
  test("Java's console consumer reads CloudEvents, and keys stay on Java's partitions (kafkajs#1339)", async () => {
    await using shop = await deploy('java')
    await createTopic('java.out', 3)
    const steps = upTo(12).map((n) => ({ key: `clé-${'x'.repeat(n)}`, n }))
    await writeWithJava('java.out', steps)
    await shop.start('orders')
    await shop.stop()
    await addPartitions('java.out', 5)
    await shop.start('orders')
    await shop.send('shipped', steps)
    await shop.send('placed', [{ key: 'a', n: 1 }])

    const read = await readWithJava('java.out', 24)
    for (const step of steps) {
      const [theirs = [], ours = []] = read.filter((each) => each[2] === step.key)
      assert.equal(ours[0], theirs[0])
      assert.match(
        ours[1] ?? '',
        /^content-type:application\/json,ce_specversion:1.0,ce_id:[\w-]+,ce_source:\/orders,ce_type:orders.shipped,.*,traceparent:00-/,
      )
      assert.deepEqual(JSON.parse(ours[3] ?? ''), step)
    }
    const [edge] = await readWithJava('holdfast-java.orders.ledger', 1)
    assert.equal(JSON.parse(edge?.[3] ?? '').type, 'orders.placed')
  })

test('invalid messages and tombstones block only their keys, and a new decoder redrives them', async () => {
  await using shop = await deploy('invalid')
  await producer.send({
    messages: [
      { topic: 'invalid.in', key: 'a', value: '\0\u0001'.padEnd(1_000_000, '\0') },
      { topic: 'invalid.in', key: 'b' },
    ],
  })
  for (const key of ['a', 'b', 'c']) await write(shop, key, [2])
  await shop.start('ledger')
  assert.deepEqual(await shop.seen(1), { c: [2] })
  await eventually(
    async () => (await shop.count("hf.waiting_event where status = 'parked'")) === 2,
    'both are dead letters',
  )
  await shop.stop()
  // They are redriven long after the inbox's retention.
  await shop.ledger.query(
    `update hf.waiting_event set enqueued_at = '2020-01-01', headers = headers || '{"time": "2020-01-01T00:00:00Z"}'`,
  )

  await shop.start('ledger', {
    topic: {
      decode: async ({ key, value }) =>
        value === null || value[0] === 0
          ? { key: String(key), n: value?.[1] ?? 0 }
          : JSON.parse(String(value)),
    },
  })
  await shop.cli('dead-letters', 'redrive', '--code', 'HF_MESSAGE_INVALID', '--yes')

  assert.deepEqual(await shop.seen(5), { a: [1, 2], b: [0, 2], c: [2] })
})

test("'latest' is fixed once for all partitions, even if the group loses its offsets (kafkajs#186, platformatic#267)", async () => {
  await using shop = await deploy('latest', 2)
  const options = { subscription: { startFrom: 'latest' } } as const
  const groupId = 'holdfast-latest.ledger.latest.in'
  await write(shop, 'a', [1])
  await shop.start('ledger', options)
  await write(shop, 'a', [2])
  const tool = new Consumer({ ...client(), groupId })
  await eventually(async () => {
    const offsets = await tool.listCommittedOffsets({
      topics: [{ topic: 'latest.in', partitions: [0] }],
    })
    return offsets.get('latest.in')?.[0] === 2n
  }, "Kafka's tools see the offset")
  await tool.close()
  await shop.stop()
  await eventually(
    async () =>
      admin.deleteGroups({ groups: [groupId] }).then(
        () => true,
        () => false,
      ),
    'the group is deleted',
  )
  await write(shop, 'a', [3])
  await write(shop, 'b', [1], 1)
  await shop.start('ledger', options)

  assert.deepEqual(await shop.seen(3), { a: [2, 3], b: [1] })
})

test('deleted offsets stop their partition until an operator resumes it (kafka-node#345)', async () => {
  await using shop = await deploy('retention', 2)
  await shop.start('ledger')
  await shop.stop()
  await write(shop, 'a', [1, 2, 3])
  await write(shop, 'b', [1], 1)
  await admin.deleteRecords({
    topics: [{ name: 'retention.in', partitions: [{ partition: 0, offset: 2n }] }],
  })
  const running = await shop.start('ledger')

  await waitForHealth(running, 'HF_BROKER_DATA_LOST')
  assert.deepEqual(await shop.seen(1), { b: [1] })
  await eventually(async () => {
    const [measured] = (await running.inspect())[0]?.database?.topics ?? []
    return measured?.lag === 3 && measured.stoppedPartitions === 1
  }, 'the lag is measured')
  const status = await shop.cli('kafka', 'status')
  assert.equal(status.code, 1)
  assert.match(status.out, /offsets 0 to 1 were deleted/)
  await resume(shop)
  assert.deepEqual(await shop.seen(2), { a: [3], b: [1] })
  assert.equal(await shop.count("hf.audit where kind = 'topic'"), 1)
})

test('a topic that is created again is detected, and its offsets are not mistaken for duplicates', async () => {
  await using shop = await deploy('recreated')
  await write(shop, 'a', [1])
  await shop.start('ledger')
  await eventually(
    async () => (await shop.count('hf.kafka_position where next_offset = 1')) === 1,
    'the position has moved',
  )
  await admin.deleteTopics({ topics: ['recreated.in'] })
  await createTopic('recreated.in')
  await write(shop, 'a', [2, 3])

  await shop.waitForError(/HF_BROKER_DATA_LOST.*created again/)
  await resume(shop)
  assert.deepEqual(await shop.seen(3), { a: [1, 2, 3] })
})

test("added partitions do not affect an edge, and stop another program's topic until it is resumed", async () => {
  await using shop = await deploy('added')
  await shop.start('orders,ledger', { subscription: { startFrom: 'latest' } })
  await addPartitions('holdfast-added.orders.ledger', 7)
  await addPartitions('added.in', 2)
  await write(shop, 'moved', [1], 1)
  await shop.send(
    'placed',
    upTo(20).map((n) => ({ key: `k${n}`, n })),
  )

  await shop.waitForError(/HF_TOPIC_REPARTITIONED.*2 partitions instead of 1/)
  assert.equal((await shop.seen(20))['moved'], undefined)
  await resume(shop)
  assert.deepEqual((await shop.seen(21))['moved'], [1])
})

test('the consumer passes aborted transactions, markers and compacted offsets (kafkajs#562)', async () => {
  await using shop = await deploy('gaps', 1, {
    'cleanup.policy': 'compact',
    'segment.ms': '1',
    'min.cleanable.dirty.ratio': '0',
  })
  // Compaction removes the end of this batch.
  await producer.send({
    messages: [...toMessages(shop, 'a', [1]), ...toMessages(shop, 'b', [1, 2])],
  })
  await write(shop, 'b', [3])
  const transactional = new Producer({
    ...client(),
    serializers: stringSerializers,
    idempotent: true,
    transactionalId: 'gaps',
  })
  const transact = async (end: 'abort' | 'commit'): Promise<void> => {
    const transaction = await transactional.beginTransaction()
    await transaction.send({ messages: toMessages(shop, end, [1]) })
    await transaction[end]()
  }
  await transact('commit')
  await eventually(
    async () => (await readWithJava('gaps.in', 2))[1]?.[3]?.includes('"n":3') === true,
    'the topic is compacted',
  )
  await shop.start('ledger')
  await shop.seen(3)
  await transact('abort')
  await transactional.close()

  await eventually(
    async () => (await shop.count('hf.kafka_position where next_offset = 8')) === 1,
    'the last marker is passed',
  )
  assert.deepEqual(await shop.seen(3), { a: [1], b: [3], commit: [1] })
})

test('an aborted transaction that spans several fetches is skipped between commits of its producer', async () => {
  await using shop = await deploy('aborted')
  const transactional = new Producer({
    ...client(),
    serializers: stringSerializers,
    idempotent: true,
    transactionalId: 'aborted',
  })
  for (const [n, end] of (['commit', 'abort', 'commit'] as const).entries()) {
    const transaction = await transactional.beginTransaction()
    const value = JSON.stringify({ key: 'a', n }).padEnd(50_000)
    for (let batch = 0; batch < 3; batch += 1)
      await transaction.send({ messages: [{ topic: 'aborted.in', key: 'a', value }] })
    await transaction[end]()
  }
  await transactional.close()
  await shop.start('ledger')

  assert.deepEqual(await shop.seen(6), { a: [0, 0, 0, 2, 2, 2] })
})

test('retention may delete messages that are older than a subscription that has not started', async () => {
  await using shop = await deploy('history')
  await write(shop, 'a', [1, 2, 3])
  // A background process stores the positions, but does not read.
  shop.environment['HOLDFAST_ROLE'] = 'background'
  await shop.start('ledger')
  delete shop.environment['HOLDFAST_ROLE']
  assert.equal(
    await shop.count("hf.kafka_position where topic = 'history.in' and next_offset = 0"),
    1,
  )
  await shop.stop()
  await admin.deleteRecords({
    topics: [{ name: 'history.in', partitions: [{ partition: 0, offset: 2n }] }],
  })
  await shop.start('ledger')

  assert.deepEqual(await shop.seen(1), { a: [3] })
})

test('a sharded consumer drops the messages that it reads again after its buckets have moved', async (context) => {
  await using shop = await deploy('sharded')
  const environment = { ...shop.environment, DATABASE_URL_LEDGER__B: await freshPostgresUrl() }
  const second = new Pool({ connectionString: environment.DATABASE_URL_LEDGER__B }).on(
    'error',
    () => {},
  )
  const running = await serve(shardedShop, { environment })
  context.after(async () => Promise.all([running.drain(), second.end()]))
  const keys = upTo(20).map((n) => `k${n}`)
  const consumeStep = async (n: number): Promise<void> => {
    await producer.send({ messages: keys.flatMap((key) => toMessages(shop, key, [n])) })
    await eventually(
      async () =>
        (await shop.count(
          `hf.kafka_position where next_offset = ${n * keys.length} and ${NOTHING_WAITS}`,
        )) === 1,
      'the position is at the end',
    )
  }
  await consumeStep(1)
  assert.ok((await shop.count()) > 0)
  const inOneMove = ['--batch-size', '1024', '--max-pause', '60s']
  const moved = await runCli(
    ['shards', 'move', '0-1023', '--to', 'b', ...inOneMove, 'test/support/kafka-shop/sharded'],
    environment,
  )
  assert.equal(moved.code, 0, moved.errors + moved.out)
  await shop.ledger.query('update hf.kafka_position set next_offset = 0, leader_epoch = -1')
  await consumeStep(2)

  const { rows } = await second.query(
    'select array_agg(n order by place) as steps from seen group by key',
  )
  assert.deepEqual(
    rows,
    keys.map(() => ({ steps: [1, 2] })),
  )
})

test('a backlog continues after a slow handler and a rebalance (platformatic#228, kafkajs#1053)', async () => {
  await using shop = await deploy('backlog', 2)
  await write(shop, 'a', upTo(250))
  await write(shop, 'b', upTo(250), 1)
  const [entered, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const consume = async ({ n }: Step): Promise<void> => {
    if (n !== 100) return
    entered.resolve()
    await released.promise
  }
  await shop.start('ledger', { consume })
  await entered.promise
  await shop.start('ledger')
  const groupId = 'holdfast-backlog.ledger.backlog.in'
  await eventually(async () => {
    const groups = await admin.describeGroups({ groups: [groupId] })
    return groups.get(groupId)?.members.size === 2
  }, 'both instances are in the group')
  await write(shop, 'a', upTo(500).slice(250))
  await write(shop, 'b', upTo(500).slice(250), 1)
  await eventually(
    async () => (await shop.count('hf.kafka_position where next_offset = 500')) === 2,
    'the readers have passed the slow messages',
  )
  released.resolve()

  assert.deepEqual(await shop.seen(1_000), { a: upTo(500), b: upTo(500) })
})

test('idle partitions do not delay a busy one (kafkajs#806)', async (context) => {
  await using shop = await deploy('idle', byLevel({ push: 10, full: 100 }))
  const fetches = context.mock.method(fetchApi, 'async')
  await shop.start('ledger')
  await write(shop, 'a', [1])
  await shop.seen(1)

  // An idle fetch blocks its connection while it waits, so no two partitions may share one.
  const byPartition = await eventually(() => {
    const found = Map.groupBy(fetches.mock.calls, (call) => call.arguments[1].from.partition)
    return found.size > 1 && found
  })
  const connections = [...byPartition.values()].flatMap((calls) => [
    ...new Set(calls.map((call) => call.arguments[0])),
  ])
  assert.equal(new Set(connections).size, connections.length)
})

test('a database that loses its last commits consumes those messages again, in order', async () => {
  await using shop = await deploy('restored')
  await write(shop, 'a', [1, 2])
  await shop.start('ledger')
  await eventually(
    async () =>
      (await shop.count(`hf.kafka_position where next_offset = 2 and ${NOTHING_WAITS}`)) === 1,
    'the position has moved, and nothing waits',
  )
  await shop.ledger.query(
    'delete from seen; delete from hf.inbox; update hf.kafka_position set next_offset = 0, leader_epoch = -1',
  )
  await write(shop, 'a', [3])

  assert.deepEqual(await shop.seen(3), { a: [1, 2, 3] })
})

test('an idle partition notices a rewound position, and a new messageId repeats nothing', async () => {
  await using shop = await deploy('rewound')
  const waitForEnd = async (end: number): Promise<void> =>
    eventually(
      async () =>
        (await shop.count(
          `hf.kafka_position where next_offset = ${end} and end_offset = ${end} and ${NOTHING_WAITS}`,
        )) === 1,
      'the position is at the end, and nothing waits',
    )
  await write(shop, 'a', [1, 2])
  await shop.start('ledger')
  await waitForEnd(2)
  await shop.stop()
  await shop.start('ledger', { topic: { messageId: ({ n }) => String(n) } })
  await write(shop, 'a', [3])
  await waitForEnd(3)
  await shop.ledger.query(
    'update hf.kafka_position set next_offset = 0, end_offset = 0, leader_epoch = -1',
  )
  await waitForEnd(3)

  assert.deepEqual(await shop.seen(3), { a: [1, 2, 3] })
})

test('stalled-messages-expire: a message is not handled again after its inbox row has expired', async () => {
  await using shop = await deploy('stalled', 2)
  await write(shop, 'a', [1])
  await shop.start('ledger')
  await shop.seen(1)
  await shop.stop()
  // The consumer has crashed before it stored its position, and has not read for eight days.
  await shop.ledger.query(`
    update hf.kafka_position
    set next_offset = 0, leader_epoch = -1, confirmed_offset = 0, confirmed_at = now() - interval '8 days';
    delete from hf.inbox`)

  await shop.start('ledger')

  const expired = "hf.waiting_event where status = 'parked' and error ~ 'HF_EVENT_EXPIRED'"
  await eventually(async () => (await shop.count(expired)) === 1, 'it is a dead letter')
  const stalled = "hf.kafka_position where confirmed_at < now() - interval '1 day'"
  await eventually(async () => (await shop.count(stalled)) === 0, 'idle partitions are confirmed')
  await write(shop, 'b', [1], 1)
  assert.deepEqual(await shop.seen(2), { a: [1], b: [1] })
})

test('a topic cannot be consumed under a new name', async () => {
  await using shop = await deploy('renamed')
  await shop.start('ledger')

  await assert.rejects(
    shop.start('ledger', { contractName: 'invoicing' }),
    /as billing.invoiced. As invoicing.invoiced/,
  )
})

test('the events of one fetch reach all partitions in one produce request', async (context) => {
  await using shop = await deploy('produce')
  await shop.start('orders,ledger')
  const send = context.mock.method(Producer.prototype, 'send')

  await shop.send(
    'placed',
    upTo(40).map((n) => ({ key: `k${n}`, n })),
  )

  await shop.seen(40)
  assert.deepEqual(
    send.mock.calls.map(
      ({ arguments: [{ messages }] }) => new Set(messages.map((each) => each.partition)).size,
    ),
    [PARTITIONS],
  )
})

test('a record that Kafka rejects fails alone', async () => {
  await using shop = await deploy('rejected')
  await createTopic('rejected.out', 1, { 'cleanup.policy': 'compact' })
  await shop.start('orders,ledger', { isLooped: true })
  await shop.send(
    'shipped',
    ['', ...upTo(16).map(String)].map((key) => ({ key, n: 1 })),
  )

  await shop.seen(16)
  await eventually(
    () =>
      shop.telemetry.some(
        (each) =>
          each.type === 'event.delivery_failed' &&
          each.attempts > 0 &&
          each.error.includes('HF_EVENT_INVALID'),
      ),
    'the attempt is counted',
  )
})

test('a principal is derived after the earlier messages of its key, and a waiting message has its tenant', async (context) => {
  await using shop = await deploy('tenants')
  const { billing } = declareShop('tenants')
  const own = contract(
    'ledger',
    {},
    { principal: z.object({ id: z.string(), tenant: z.string() }) },
  )
  const waitingAtCalls: number[] = []
  const ledger = service(
    own,
    sql({ migrations: new URL('../support/kafka-shop/ledger/', import.meta.url) }),
    {
      handlers: {},
      subscriptions: [
        subscribe(
          billing.invoiced,
          async ({ tx, event, principal }) => {
            if (event.n === 3) throw new Error('poison')
            await tx.query('insert into seen (key, n) values ($1, $2)', [
              principal?.tenant,
              event.n,
            ])
          },
          {
            async principal({ db }) {
              waitingAtCalls.push(await shop.count('hf.waiting_event'))
              return {
                id: 'billing',
                tenant: `t${(await db.query('select 1 from seen')).rows.length}`,
              }
            },
          },
        ),
      ],
    },
  )
  await write(shop, 'a', [1, 2])
  const running = await serve(
    system('tenants', { services: [ledger], external: [external(billing)] }),
    { environment: shop.environment },
  )
  context.after(async () => running.drain())

  assert.deepEqual(await shop.seen(2), { t0: [1], t1: [2] })
  // The first messages may have crashed a process, so no code runs for them before crashes are counted.
  assert.deepEqual(waitingAtCalls, [2, 1])
  await write(shop, 'a', [3])
  await eventually(
    async () => (await shop.count("hf.waiting_event where account like '%t2'")) === 1,
    'it waits',
  )
})

test('unsafe settings prevent the start, and doctor names them', async () => {
  await using shop = await deploy('unsafe', 1, {
    'retention.ms': '60000',
    'retention.bytes': '1000',
  })
  await createTopic('unsafe.out', 1, { 'unclean.leader.election.enable': 'true' })
  await assert.rejects(shop.start('orders'), /misconfigured.*unclean.leader.election.enable/)
  const check = async (replicas: string): Promise<string> => {
    const results = await diagnose(declareShop('unsafe').shop, {
      ...shop.environment,
      HOLDFAST_KAFKA_REPLICAS: replicas,
    })
    return results.map(({ status, detail }) => `${status} ${detail}`).join('\n')
  }

  const report = await check('1')
  assert.match(report, /pass holdfast-unsafe.orders.ledger/)
  assert.match(report, /fail unsafe.out: unclean/)
  assert.match(report, /fail unsafe.in: retention.ms is 60000.*retention.bytes is 1000/)
  assert.match(
    await check('3'),
    /replication factor is 1 instead of 3; min.insync.replicas is 1 instead of 2/,
  )
})

const connect = (
  user: string,
  password = `${user}-password`,
  tls: { ca?: string } = { ca: cert },
): { broker: BrokerFactory } => ({
  broker: kafka({
    url: `kafkas://${user}:${password}@127.0.0.1:${cluster.servers[0]?.securePort}`,
    replicas: 1,
    connection: { tls },
  }),
})

test('TLS and SCRAM work with the documented ACLs, on topics that were created in advance', async () => {
  await using shop = await deploy('secure')
  const edge = 'holdfast-secure.orders.ledger'
  for (const name of [edge, 'secure.out']) await createTopic(name, 4)
  await assert.rejects(
    shop.start('orders', connect('orders')),
    /misconfigured.*authorization failed/,
  )
  const grants = [
    ['orders', 'WRITE', 'TOPIC', edge],
    ['orders', 'DESCRIBE_CONFIGS', 'TOPIC', edge],
    ['orders', 'WRITE', 'TOPIC', 'secure.out'],
    ['orders', 'DESCRIBE_CONFIGS', 'TOPIC', 'secure.out'],
    ['ledger', 'READ', 'TOPIC', edge],
    ['ledger', 'READ', 'TOPIC', 'secure.in'],
    ['ledger', 'READ', 'GROUP', 'holdfast-secure.ledger.'],
  ] as const
  await admin.createAcls({
    creations: grants.map(([user, operation, type, resourceName]) => ({
      principal: `User:${user}`,
      host: '*',
      operation: AclOperations[operation],
      permissionType: AclPermissionTypes.ALLOW,
      resourceType: ResourceTypes[type],
      resourceName,
      resourcePatternType: ResourcePatternTypes[type === 'GROUP' ? 'PREFIXED' : 'LITERAL'],
    })),
  })
  await assert.rejects(shop.start('orders', connect('orders', 'wrong')), /misconfigured.*SASL/)
  await shop.start('orders', connect('orders', undefined, {}))
  await shop.waitForError(/self-signed certificate/)
  await shop.stop()

  await shop.start('orders', connect('orders'))
  await shop.start('ledger', connect('ledger'))
  await shop.send('placed', [{ key: 'a', n: 1 }])
  await write(shop, 'b', [1])
  assert.deepEqual(await shop.seen(2), { a: [1], b: [1] })
})

test('prefix-belongs-to-one-database: a second deployment with the same name is refused, and takes no partitions', async () => {
  await using shop = await deploy('twins', 2)
  await using twin = await Deployment.create('twins', cluster.url)
  await write(shop, 'a', [1])
  await shop.start('orders,ledger')
  await shop.seen(1)

  for (const name of ['orders', 'ledger'])
    await assert.rejects(twin.start(name), /another database uses the prefix 'holdfast-twins'/)
  // Without the record, the group still refuses a consumer while the first one is running.
  const listRecords = async (): Promise<string[]> =>
    (await admin.listTopics()).filter((name) => name.startsWith('holdfast-twins.ledger.database_'))
  await admin.deleteTopics({ topics: await listRecords() })
  await eventually(async () => (await listRecords()).length === 0, 'the record is deleted')
  const refused = await twin.start('ledger')

  await twin.waitForError(/HF_BROKER_MISCONFIGURED.*twins\.in/)
  await waitForHealth(refused, 'HF_BROKER_MISCONFIGURED')
  await write(shop, 'a', [2])
  await write(shop, 'b', [1], 1)
  assert.deepEqual(await shop.seen(3), { a: [1, 2], b: [1] })
  assert.equal(await twin.count(), 0)

  // After a restore, the identity changes under a running instance, which must join with the new one.
  const [{ identity }] = (await shop.ledger.query('select identity from hf.restore')).rows
  await twin.ledger.query(`
    create or replace function hf.database_identity() returns text language sql as $$ select '${identity}' $$;
    update hf.restore set identity = hf.database_identity()`)
  await eventually(async () => (await twin.count()) > 0, 'the twin has a partition')
})

// A small compressed batch that expands to a huge one must have a bounded cost.
test('an oversized message becomes a dead letter with its position', async () => {
  await using shop = await deploy('oversized')
  const name = 'oversized.in'
  const send = async (key: string, ...values: readonly string[]): Promise<unknown> =>
    producer.send({
      compression: 'zstd',
      messages: values.map((value) => ({ topic: name, key, value })),
    })
  await send('a', 'x'.repeat(150e6))
  await send('b', 'x'.repeat(9e6))
  for (const key of ['b', 'c']) await send(key, JSON.stringify({ key, n: 1 }))
  await send('d', 'x'.repeat(40e6), 'x'.repeat(40e6))
  await send('c', JSON.stringify({ key: 'c', n: 2 }))
  await shop.start('ledger')

  await shop.waitForError(/HF_BROKER_DATA_LOST.*the 2 messages from offset 4 on exceed/)
  const dead = "hf.waiting_event where status = 'parked' and length(payload::text) < 1000"
  await eventually(async () => (await shop.count(dead)) === 2, 'both are dead letters')
  for (const offset of [0, 1])
    assert.equal(await shop.count(`${dead} and error ~ 'offset ${offset},.*exceeds'`), 1)
  assert.deepEqual(await shop.seen(1), { c: [1] })
  await resume(shop)
  assert.deepEqual(await shop.seen(2), { c: [1, 2] })
})

test('other keys and topics are handled while handlers hang', async () => {
  await using resources = new AsyncDisposableStack()
  const payload = z.object({ key: z.string(), n: z.int() })
  const other = contract('other', {
    hooks: topic('hooks', { payload, messageId: 'position' }),
    payments: topic('payments', { payload, messageId: 'position' }),
  })
  for (const name of ['hooks', 'payments']) await createTopic(name)
  const shop = resources.use(await Deployment.create('hanging', cluster.url))

  const released = Promise.withResolvers<void>()
  const hanging: AbortSignal[] = []
  const hang = async (key: string, signal: AbortSignal): Promise<void> => {
    if (!key.startsWith('slow')) return
    hanging.push(signal)
    await released.promise
  }
  const insert = 'insert into seen (key, n) values ($1, $2)'
  const ledger = service(
    contract('ledger', {}),
    sql({ migrations: new URL('../support/kafka-shop/ledger/', import.meta.url) }),
    {
      handlers: {},
      subscriptions: [
        subscribe(
          other.hooks,
          withPrepare(
            async ({ event, signal }) => hang(event.key, signal),
            async ({ tx, event }) => void (await tx.query(insert, [event.key, event.n])),
          ),
        ),
        subscribe(
          other.payments,
          async ({ tx, event }) => void (await tx.query(insert, [event.key, event.n])),
        ),
      ],
    },
  )
  const running = await serve(
    system('hanging', { services: [ledger], external: [external(other)] }),
    { environment: shop.environment },
  )
  resources.defer(async () => running.drain())
  resources.defer(() => released.resolve())
  await writeKeys('hooks', 1, 'hook')
  await writeKeys('payments', 1, 'payment')
  await shop.seen(2)

  const slow = ['slow1', 'slow2', 'slow3', 'slow4']
  await writeKeys('hooks', 1, ...slow)
  await eventually(() => hanging.length >= slow.length, 'the handlers hang')
  await writeKeys('hooks', 2, 'slow1', 'hook')
  await writeKeys('payments', 2, 'payment')

  assert.deepEqual(await shop.seen(4), { hook: [1, 2], payment: [1, 2] })
  assert.ok(!hanging.some(({ aborted }) => aborted), 'the others have waited for a timeout')
  released.resolve()
  assert.deepEqual((await shop.seen(9))['slow1'], [1, 2])
})

test('a replay runs each event of its range through one subscription once more, in order', async () => {
  await using shop = await deploy('replay', 2)
  await shop.start('orders,ledger')
  let count = 0
  /** Returns a time after the events. Each message of the topic is written twice, with one ID. */
  const send = async (...numbers: number[]): Promise<string> => {
    await shop.send(
      'placed',
      numbers.map((n) => ({ key: 'edge', n })),
    )
    const messages = [...numbers, ...numbers].map((n) => ({
      topic: 'replay.in',
      key: 'topic',
      value: JSON.stringify({ key: 'topic', n }),
      headers: { ce_id: String(n) },
    }))
    await producer.send({ messages })
    await shop.seen((count += 2 * numbers.length))
    await pause(5)
    return new Date().toISOString()
  }
  const [from, to] = [await send(1), await send(2, 3), await send(4)]
  const replay = (event: string, ...more: string[]) =>
    shop.cli('kafka', 'replay', 'ledger', event, '--from', from, '--to', to, '--by', 'ada', ...more)

  assert.match(
    (await replay('orders.placed')).out,
    /Nothing was changed. Pass --yes to handle 2 events again/,
  )
  assert.equal((await shop.count('hf.waiting_event')) + (await shop.count('hf.audit')), 0)
  await shop.ledger.query('begin; lock table seen')
  assert.match((await replay('orders.placed', '--yes')).out, /^2 events will be handled again/)
  assert.match((await replay('orders.placed', '--yes')).errors, /has not been handled yet/)
  await shop.ledger.query('commit')
  assert.deepEqual(await shop.seen(10), { edge: [1, 2, 3, 4, 2, 3], topic: [1, 2, 3, 4] })
  await replay('billing.invoiced', '--yes')
  await eventually(async () => (await shop.count('hf.waiting_event')) === 0, 'the queue is empty')

  assert.deepEqual(await shop.seen(12), { edge: [1, 2, 3, 4, 2, 3], topic: [1, 2, 3, 4, 2, 3] })
  assert.equal(
    await shop.count(`hf.audit where actor = 'ada' and count = 2 and action like 'replay from %'`),
    2,
  )

  shop.environment['HOLDFAST_KAFKA_URL'] = ''
  delete shop.environment['HOLDFAST_KAFKA_REPLICAS']
  assert.match((await replay('orders.placed')).errors, /only Kafka keeps an event[^]*backfill job/)
})

test('without Kafka, a service starts and commits, health says why, and it recovers (platformatic#206)', async () => {
  await using shop = await deploy('outage')
  const [server] = cluster.servers
  assert.ok(server)
  await write(shop, 'lost', [1, 2])
  await shop.start('ledger')
  await shop.seen(2)
  await shop.stop()
  await server.kill()
  // A power failure loses what the broker had not written to disk.
  const folder = join(server.dataDirectory, 'outage.in-0')
  for (const file of await readdir(folder))
    if (file.endsWith('.log')) await truncate(join(folder, file))

  const orders = await shop.start('orders')
  await shop.send('placed', [{ key: 'a', n: 1 }])
  await waitForHealth(orders, 'HF_BROKER_UNAVAILABLE')
  server.start()
  await server.ready()
  // The log grows past the consumer's position, so only the leader epoch reveals the truncation.
  await write(shop, 'b', [1, 2, 3])
  await shop.start('ledger')
  await shop.waitForError(/HF_BROKER_DATA_LOST.*from offset 0 on/)
  await resume(shop)

  assert.deepEqual(await shop.seen(6), { lost: [1, 2], a: [1], b: [1, 2, 3] })
})
