/**
 * The `holdfast kafka replay` command, which runs a time range through one subscription again.
 */
import { listTopics } from '../client/topics.ts'
import { loadKafkaHistory } from '../../../serve/inspect.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { parseTimeArgument } from '../../../core/base/time/arguments.ts'
import { formatTimestamp } from '../../../core/base/world/timestamp.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../core/base/world/node.ts'
import { uuid } from '../../../core/base/world/random.ts'
import { auditStatement } from '../../../core/db/audit.ts'
import type { Database } from '../../../core/db/database.ts'
import {
  assertNoneWaits,
  replay,
  type ReplayedEvent,
  selectReplayed,
} from '../../brokers/replay.ts'
import { type Position, TopicPositions } from '../positions.ts'
import { type KafkaAddress, parseKafkaUrl } from '../declarations/settings.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Subscription } from '../../../core/model/subscription.ts'
import type { System } from '../../../services/model/system.ts'
import { plural } from '../../../cli/format.ts'
import { authorOf, type AuthorOptions } from '../../../cli/operations/author.ts'
import { print, printJson } from '../../../cli/output.ts'
import { selectService, withShardDatabases } from '../../../cli/project/databases.ts'
import { loadSystem, projectConfig } from '../../../cli/project/load-system.ts'

interface Options extends AuthorOptions {
  readonly from: string
  readonly to: string
  readonly yes?: boolean
  readonly json?: boolean
}

type Topic = ReturnType<typeof listTopics>[number]

interface Source {
  readonly subscription: Subscription
  readonly topic: Topic
  readonly address: KafkaAddress
  readonly connection: object
}

/** Counts the events in the range, and with `yes` puts them on the work queue. */
export async function runReplay(
  name: string,
  event: string,
  folder: string,
  options: Options,
): Promise<void> {
  const system = await loadSystem(folder)
  const service = selectService(system, name).only
  assert(service !== undefined, 'a name selects a service')
  const source = findSource(system, service, event)
  const [fromMs, toMs] = [
    parseTimeArgument('--from', options.from),
    parseTimeArgument('--to', options.to),
  ]
  if (toMs <= fromMs) throw new HoldfastError('HF_USAGE', { detail: '--to must be after --from' })
  const operator = { ...authorOf(options), entryId: uuid(nodeRandom, nodeClock.wallMs()) }
  const action = `replay from ${formatTimestamp(fromMs)} to ${formatTimestamp(toMs)}`
  const entry = { kind: 'subscription', name: `${name}<${event}`, action } as const
  const result = await withShardDatabases(
    system,
    service,
    async (shards) => {
      const databases = shards.map(({ database }) => database)
      const [first] = databases
      assert(first !== undefined, 'a service has a database')
      const stored = await readPositions(first, source.topic)
      const range = { ...stored, consumer: name, fromMs, toMs }
      const counted = await scan(source, range, (events) =>
        assertNoneWaits(first, stored.topic.edge, events),
      )
      if (options.yes !== true) return counted
      return scan(source, range, (events) => {
        const audit = auditStatement(operator, { ...entry, count: events.length })
        return replay(databases, stored.topic.edge, events, audit)
      })
    },
    { checksVersion: true },
  )
  if (options.json) return printJson({ dryRun: options.yes !== true, ...result })
  if (!result.isComplete) print('Kafka may have deleted the first events of this range.')
  const events = plural(result.events, 'event')
  print(
    options.yes
      ? `${events} will be handled again`
      : `Nothing was changed. Pass --yes to handle ${events} again.`,
  )
}

/** Passes the events of a range to `onEvents`, a page at a time. */
async function scan(
  { subscription, address, connection }: Source,
  range: { topic: Topic; positions: Position[]; consumer: string; fromMs: number; toMs: number },
  onEvents: (events: readonly ReplayedEvent[]) => Promise<void>,
): Promise<{ events: number; isComplete: boolean }> {
  const readHistory = await loadKafkaHistory()
  const world = { timers: nodeTimers, random: nodeRandom }
  const settings = { world, address, connection, clientId: 'holdfast-replay' }
  const wallMs = nodeClock.wallMs()
  const selection = { edge: range.topic.edge, subscription, seen: new Set<string>(), wallMs }
  const request = { ...range, time: formatTimestamp(wallMs) }
  const isComplete = await readHistory(settings, request, async (messages) => {
    const events = await selectReplayed(selection, messages)
    const max = subscription.event.backlog.eventsMax
    if (selection.seen.size > max)
      throw new HoldfastError('HF_USAGE', {
        detail: `the range has more than ${max} events, which is the limit of the backlog`,
        fix: 'Replay it in shorter ranges.',
      })
    await onEvents(events)
  })
  return { events: selection.seen.size, isComplete }
}

/** @throws HF_USAGE, which says why the subscription has no history. */
function findSource(system: System, service: Service, event: string): Source {
  const names = service.subscriptions.map((each) => `${each.event.contract}.${each.event.name}`)
  const subscription = service.subscriptions[names.indexOf(event)]
  if (subscription === undefined)
    throw new HoldfastError('HF_USAGE', {
      detail: `'${service.name}' has no subscription to ${event}`,
      fix: `Use one of: ${names.join(', ')}.`,
    })
  const refuse = (reason: string): HoldfastError =>
    new HoldfastError('HF_USAGE', {
      detail: `${event} cannot be replayed, because ${reason}`,
      fix: 'Repair the data with a backfill job. See "Replay" in docs/services/events.md.',
    })
  if (subscription.follower !== undefined || subscription.isAwaitedByWorkflow === true)
    throw refuse('a follower or a workflow receives it')
  const { kafka } = projectConfig(system)
  if (kafka === undefined)
    throw refuse('only Kafka keeps an event after its delivery, and HOLDFAST_KAFKA_URL is not set')
  const edge = `${subscription.event.contract}>${service.name}`
  const topic = listTopics(system, service, '').find((each) =>
    each.kind === 'external'
      ? each.subscription === subscription
      : each.edge === edge && subscription.event.topic === undefined,
  )
  if (topic === undefined) throw refuse('it does not pass through Kafka')
  const address = parseKafkaUrl(kafka.urlsByService.get(service.name) ?? kafka.url)
  assert(typeof address !== 'string', 'the configuration has been validated')
  return { subscription, topic, address, connection: kafka.connection ?? {} }
}

/** The stored name of an edge's topic has the prefix that the service uses. */
async function readPositions(
  database: Database,
  declared: Topic,
): Promise<{ topic: Topic; positions: Position[] }> {
  const { rows } = await database.query<{ name: string; partitions: number }>(
    'select topic as name, partitions from hf.kafka_topic where edge = $1 and case when $2::boolean then topic = $3 else event is null end',
    [declared.edge, declared.kind === 'external', declared.name],
  )
  const [stored, other] = rows
  if (stored === undefined || other !== undefined)
    throw new HoldfastError('HF_USAGE', {
      detail: `the service has consumed ${rows.length} topics for this subscription, instead of one`,
    })
  const topic = { ...declared, name: stored.name }
  const store = new TopicPositions(database, topic)
  const positions = await Promise.all(
    Array.from({ length: stored.partitions }, (_, each) => store.read(each)),
  )
  return { topic, positions: positions.filter((each) => each !== undefined) }
}
