/**
 * Refuses a release that no longer uses the broker in which an edge's events may still be waiting.
 *
 * A release cannot look into a broker that it is not configured for. So each service records the broker of each edge,
 * and an operator deletes that record once the broker is empty. The records are rows of `hf.lease` that are never held.
 *
 * Invariant:
 *   edges-keep-their-broker: A service does not start if one of its edges has left the kind of broker that is recorded.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { WireHandler } from '../../core/base/world/network.ts'
import type { Broker } from '../../core/events/transport/broker.ts'
import type { EventEdge } from '../../core/model/event-edge.ts'
import type { ServiceContext } from '../context/service-context.ts'

const SELECT_RECORDED = `
  select edge, holder as broker, split_part('hf.lease', '.', 1) as schema
  from unnest($1::text[]) as edge
    join hf.lease on name = 'broker:' || edge`

/** Records the broker $2 for the edges $1. */
const RECORD = `
  insert into hf.lease (name, token, holder, expires_at)
  select 'broker:' || edge, 0, $2::text, '-infinity'
  from unnest($1::text[]) as edge
  order by 1
  on conflict (name) do nothing`

/**
 * Starts the broker's receiver, if it has one.
 *
 * @throws HF_CONFIG_INVALID (edges-keep-their-broker), HF_BROKER_*, HF_DB_* (effect none)
 */
export async function startBroker(
  context: ServiceContext,
  { receiver, guarantees }: Broker,
  inbox: WireHandler,
): Promise<void> {
  const { database } = context
  const edges = database.isServer === true ? listMovableEdges(context) : []
  if (edges.length === 0) return receiver?.start(inbox)
  // The rest of the name has settings, such as the number of replicas.
  const [kind = ''] = guarantees.name.split(' ')
  const queued = edges.filter(({ isPushed }) => receiver && !isPushed).map(({ name }) => name)
  const { rows } = await database.query<Record<'edge' | 'broker' | 'schema', string>>(
    SELECT_RECORDED,
    [edges.map(({ name }) => name)],
  )
  const moved = rows.find(({ edge, broker }) => broker !== kind || !queued.includes(edge))
  if (moved !== undefined) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the edge ${moved.edge} no longer uses ${moved.broker}, so the events that wait there would be lost`,
      fix:
        "Restore the broker's URL and the subscription's `transport`. To change them, first let the subscribers " +
        `empty the broker (docs/services/brokers.md). Then run this in the database of '${context.service.name}': ` +
        `delete from ${moved.schema}.lease where name like 'broker:%'`,
    })
  }
  await receiver?.start(inbox)
  if (rows.length < queued.length) await database.query(RECORD, [queued, kind])
  return undefined
}

/** Omits the topics of other programs, which only Kafka carries. */
function listMovableEdges({ system, service }: ServiceContext): readonly EventEdge[] {
  const isTopic = ({ topic, source }: EventEdge): boolean =>
    topic !== undefined ||
    service.subscriptions.some(
      ({ event }) => event.contract === source && event.topic !== undefined,
    )
  return system.eventEdges
    .filter(({ source, target }) => source !== target && [source, target].includes(service.name))
    .filter((edge) => !isTopic(edge))
}
