/**
 * Lets an operator look at streams, through the admin API. An operator can reach every tenant.
 */
import { inspect } from 'node:util'
import { isSameData } from '../../../core/model/serialization/same-data.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Stream } from '../declarations/stream.ts'
import { fingerprintOf } from './snapshot.ts'
import { fold } from './fold.ts'
import { placeStream } from './placement.ts'
import { readPage } from './store.ts'
import type { StreamKey } from './stored-event.ts'

/** Names one stream. */
export interface StreamAddress {
  readonly stream: string
  readonly tenant: string
  readonly id: string
}

/** One stream in a list. */
export interface StreamSummary {
  readonly tenant: string
  readonly id: string
  readonly version: number
  readonly snapshotVersion: number | null
  /** The time of the most recent erasure, in ISO 8601. */
  readonly erasedAt: string | null
}

/** A page of one stream's events as they are stored, without upcasting. */
export interface StreamEvents {
  /** The current version, or 0 if the stream does not exist. */
  readonly version: number
  readonly events: readonly {
    readonly version: number
    readonly id: string
    readonly type: string
    readonly payloadVersion: number
    readonly payload: unknown
    readonly recordedAtMs: number
  }[]
}

/** A state that was computed from the first event. */
export interface StreamStateView {
  readonly version: number
  /** The state as text, because it need not be JSON. */
  readonly state: string
  /** False if handlers compute another state. `snapshot.version` must then be increased. */
  readonly matchesSnapshot: boolean
}

type Context = Pick<ServiceContext, 'service' | 'database' | 'shards'>

/** Lists the streams of one kind that follow `after`, by tenant and ID. */
export async function listStreams(
  context: Context,
  after: StreamAddress,
  limit: number,
): Promise<readonly StreamSummary[]> {
  const { name } = findStream(context.service, after.stream)
  const params = [name, after.tenant, after.id, limit]
  const list = async (tx: Transaction) => (await tx.query<StreamSummary>(LIST, params)).rows
  if (context.shards === undefined) return context.database.transaction(READ, list)
  const all = (await context.shards.scatter(READ, list)).flat()
  // Each part that runs on the first shard returns the streams that have no bucket yet.
  const byKey = new Map(all.map((each) => [`${each.tenant}\0${each.id}`, each]))
  return [...byKey]
    .toSorted(([one], [other]) => Buffer.compare(Buffer.from(one), Buffer.from(other)))
    .slice(0, limit)
    .map(([, each]) => each)
}

/** Returns the events of a stream that follow the version `after`. */
export async function showEvents(
  context: Context,
  address: StreamAddress,
  page: { readonly after: number; readonly limit: number },
): Promise<StreamEvents> {
  const key = toKey(context.service, address)
  const { currentVersion, rows } = await read(context, key, (tx) => readPage(tx, key, page))
  const events = rows.map(({ version, id, type, payloadVersion, recordedAtMs, payload: json }) => {
    const payload: unknown = JSON.parse(json)
    return { version, id, type, payloadVersion, payload, recordedAtMs }
  })
  return { version: currentVersion, events }
}

/** Returns the state at a version, or the current one, and checks the snapshot against it. */
export async function showState(
  context: Context & Pick<ServiceContext, 'world' | 'settings'>,
  address: StreamAddress,
  upTo: number | undefined,
): Promise<StreamStateView> {
  const key = toKey(context.service, address)
  return read(context, key, async (tx) => {
    const { state, version } = await fold(tx, key, { upTo })
    const fingerprint = fingerprintOf(context, key.stream)
    const cached =
      fingerprint === undefined ? { state } : await fold(tx, key, { upTo: version, fingerprint })
    const matchesSnapshot = isSameData(cached.state, state)
    return { version, state: inspect(state, { depth: 8 }), matchesSnapshot }
  })
}

const READ = { timeoutMs: 5_000, readOnly: true }

function read<T>(
  context: Context,
  key: StreamKey,
  work: (tx: Transaction) => Promise<T>,
): Promise<T> {
  const { shards } = context
  const owner = shards?.contextFor({ ...placeStream(shards, key), isUnmetered: true }) ?? context
  return owner.database.transaction(READ, work)
}

function toKey(service: Service, { stream, tenant, id }: StreamAddress): StreamKey {
  return { stream: findStream(service, stream), tenant, id }
}

function findStream({ name: service, streams }: Service, name: string): Stream {
  const found = streams.find((each) => each.name === name)
  if (found !== undefined) return found
  const known = streams.map((each) => each.name).join(', ') || 'none'
  throw new HoldfastError('HF_USAGE', {
    detail: `the service '${service}' has no such stream. Known streams: ${known}`,
  })
}

// `scatter` names the buckets of its transaction in a setting, with one digit each.
const LIST = `
  select tenant, stream_id as id, s.version, p.version as "snapshotVersion",
    to_json(erased_at) #>> '{}' as "erasedAt"
  from hf.stream s left join hf.stream_snapshot p using (stream, tenant, stream_id)
  where stream = $1 and (tenant, stream_id) > ($2, $3) and s.version > 0
    and (s.bucket < 0 or substr(current_setting('holdfast.buckets', true), s.bucket + 1, 1) is distinct from '0')
  order by tenant, stream_id limit $4`
