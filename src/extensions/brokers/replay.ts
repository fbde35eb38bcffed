/**
 * Runs events from a broker's history through a subscription again.
 *
 * A replayed event keeps its ID, so the keys of its calls stay the same. Its inbox row is deleted instead.
 */
import { escapeText } from '../../core/base/errors/escape.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { formatTimestamp } from '../../core/base/world/timestamp.ts'
import type { Database } from '../../core/db/database.ts'
import { IS_MOVING_SQL } from '../../core/db/tables/buckets.ts'
import type { Statement } from '../../core/db/connection.ts'
import { inboxId } from '../../core/transaction/inbox-id.ts'
import { enqueueReceived } from '../../core/events/outbox/waiting.ts'
import type { StoredEvent } from '../../core/events/outbox/stored-event.ts'
import type { Subscription } from '../../core/model/subscription.ts'
import { decodeTopicEnvelope, isTopicEnvelope } from './topic-envelope.ts'
import { decodeMessage } from './broker-reader.ts'
import type { BrokerMessage } from './queues.ts'

/** An event, and the IDs under which its subscription has consumed it. */
export interface ReplayedEvent {
  readonly event: StoredEvent
  readonly ids: readonly string[]
}

/** Returns the events of a subscription in these messages, except those in `seen`, to which it adds them. */
export async function selectReplayed(
  {
    edge,
    subscription,
    seen,
    wallMs,
  }: { edge: string; subscription: Subscription; seen: Set<string>; wallMs: number },
  messages: readonly Omit<BrokerMessage, 'id'>[],
): Promise<readonly ReplayedEvent[]> {
  const declared = subscription.event
  const replayed: ReplayedEvent[] = []
  // The reader has reported the messages that cannot be decoded.
  for (const { envelope, ...event } of messages.flatMap((each) =>
    decodeMessage(edge, each, wallMs, () => {}),
  )) {
    if (envelope.event !== `${declared.contract}.${declared.name}`) continue
    const decoded = isTopicEnvelope(envelope, declared)
      ? await decodeTopicEnvelope(envelope, declared).catch(() => undefined)
      : undefined
    const { id } = decoded?.envelope ?? envelope
    if (seen.has(id)) continue
    seen.add(id)
    const headers = { ...event.headers, since: formatTimestamp(wallMs) }
    replayed.push({ event: { ...event, headers, ageMs: 0 }, ids: [event.id, id] })
  }
  return replayed
}

/** @throws HF_USAGE if one of the events is on the queue, where the replayed ones with its key would follow it. */
export async function assertNoneWaits(
  database: Database,
  edge: string,
  events: readonly ReplayedEvent[],
): Promise<void> {
  const { rows } = await database.query<{ id: string }>(
    `select event_id as id from hf.waiting_event where name = $1 and tenant = '' and id = any($2::uuid[]) order by seq limit 1`,
    [edge, events.map(({ event }) => inboxId(edge, event.id))],
  )
  if (rows[0] !== undefined)
    throw new HoldfastError('HF_USAGE', {
      detail: `the event ${escapeText(rows[0].id)} of this range has not been handled yet, so a replay would change the order of its key`,
      fix: 'Redrive or skip what `holdfast dead-letters list` shows, and wait until the range has been handled.',
    })
}

/** Puts events on the queue of the first database, after `audit`. @throws HF_DB_*, HF_USAGE during a shard move */
export async function replay(
  databases: readonly Database[],
  edge: string,
  events: readonly ReplayedEvent[],
  audit: Statement,
): Promise<void> {
  const [first] = databases
  if (first === undefined || events.length === 0) return
  const rowIds = events.flatMap(({ ids }) => ids.map((id) => inboxId(`event:${edge}`, id)))
  for (const database of databases) {
    await database.transaction({ timeoutMs: 60_000 }, async (tx) => {
      if ((await tx.query(`select where ${IS_MOVING_SQL}`)).rows.length > 0)
        throw new HoldfastError('HF_USAGE', {
          detail: 'events cannot be replayed during a shard move',
        })
      await tx.query('delete from hf.inbox where id = any($1::uuid[])', [rowIds])
      if (database === first) tx.beforeCommit(audit)
    })
  }
  await enqueueReceived(
    first,
    edge,
    events.map(({ event }) => event),
    [],
  )
}
