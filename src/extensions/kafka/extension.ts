/**
 * Attaches the Kafka tables to a service, with their measurement and their operator actions.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { auditStatement } from '../../core/db/audit.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { ServiceExtension, ServiceOperations } from '../../services/host/service-extension.ts'
import { change, list } from '../../core/operate/operation.ts'
import type { TopicSnapshot } from '../../services/metrics/snapshot.ts'
import { listSharedTopics } from './declarations/topic.ts'
import { KAFKA_MIGRATIONS } from './tables.ts'

/** The result of each operation. */
export interface KafkaResults {
  'kafka.status': readonly TopicSnapshot[]
  'kafka.resume': { readonly isChanged: boolean }
}

const TIMEOUT_MS = 10_000

const OPERATIONS: ServiceOperations<KafkaResults> = {
  'kafka.status': list([], async (target) => measureTopics(target, TIMEOUT_MS)),
  'kafka.resume': change(['topic'], async ({ database, parameters, operator }) => {
    const name = parameters.text('topic')
    return database.transaction({ timeoutMs: TIMEOUT_MS }, async (tx) => {
      const isChanged = (await tx.query(RESUME, [name])).rows.length > 0
      const audit = auditStatement(operator, { kind: 'topic', name, action: 'resumed' })
      if (isChanged) await tx.query(audit.text, audit.params)
      return { isChanged }
    })
  }),
}

/** The positions of a service in its Kafka topics. */
export const kafkaExtension: ServiceExtension = {
  name: 'kafka',
  isUsedBy: ({ usesKafka }) => usesKafka === true,
  migrations: KAFKA_MIGRATIONS,
  shardTables: ['kafka_position', 'kafka_topic'],
  gauges({ database }, report) {
    for (const { edge, topic, lag, stoppedPartitions } of database?.topics ?? []) {
      report('kafkaLag', lag, { edge, topic })
      report('kafkaStopped', stoppedPartitions, { edge, topic })
    }
  },
  operations: OPERATIONS,
  attach: (context) => ({
    afterMigrations: async () => assertNotRenamed(context),
    measure: async (timeoutMs) => ({ topics: await measureTopics(context, timeoutMs) }),
  }),
}

/** Positions, inbox rows and waiting messages belong to a topic's declared name, and a new name would not find them. */
async function assertNotRenamed({ database, service }: ServiceContext): Promise<void> {
  const { rows } = await database.query<{ topic: string; event: string }>(
    'select topic, event from hf.kafka_topic where event is not null',
  )
  for (const { event } of service.subscriptions) {
    const name = `${event.contract}.${event.name}`
    const known = rows.find((each) => each.topic === event.topic?.name && each.event !== name)
    if (known === undefined) continue
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `'${service.name}' has consumed the topic ${known.topic} as ${known.event}. As ${name}, it would repeat, skip or reorder messages`,
      fix: 'Restore the names of the contract and of its property, or see "Renaming" in docs/services/reference/brokers.md.',
    })
  }
}

/** Omits the topics of removed subscriptions, whose rows remain in case of a rollback. */
async function measureTopics(
  { database, service }: Pick<ServiceContext, 'database' | 'service'>,
  timeoutMs: number,
): Promise<readonly TopicSnapshot[]> {
  const edges = service.subscriptions
    .filter(({ event, transport }) => event.topic === undefined && transport === 'broker')
    .map(({ event }) => `${event.contract}>${service.name}`)
  return (
    await database.query<TopicSnapshot>(MEASURE, [edges, listSharedTopics(service)], { timeoutMs })
  ).rows
}

const MEASURE = `
  select edge, topic, partitions, accepted_partitions as "acceptedPartitions",
    sum(greatest(end_offset - next_offset, 0))::float8 as lag,
    count(problem)::int as "stoppedPartitions", min(problem) as problem
  from hf.kafka_topic as known left join lateral (
    select end_offset, next_offset, problem from hf.kafka_position
    where edge = known.edge and topic = known.topic and partition < known.partitions) as positions on true
  where edge = any($1::text[]) or topic = any($2::text[])
  group by edge, topic order by edge, topic`

const RESUME = `
  with resized as (
    update hf.kafka_topic set accepted_partitions = partitions
    where topic = $1 and accepted_partitions <> partitions returning 1),
  stopped as (
    update hf.kafka_position set is_loss_accepted = true where topic = $1 and is_lost returning 1)
  select * from resized union select * from stopped`
