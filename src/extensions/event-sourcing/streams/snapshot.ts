/**
 * Snapshots cache the state of a stream, so that a read folds only the events that follow.
 *
 * Invariants:
 *   snapshots-match-their-code: A snapshot is used only by the release that computed it, because no fingerprint of
 *     `evolve` covers its helpers. If the release has no name, it is used only by the process that computed it.
 *   only-exact-states-are-stored: A state is stored only if reading it back yields an equal value.
 *   snapshots-need-the-stream-lock: A snapshot is written only under the stream's lock, so it cannot restore erased
 *     data.
 *   snapshot-failure-only-costs-time: A snapshot that cannot be written or read costs time, but fails nothing.
 */
import { createHash } from 'node:crypto'
import { inspect } from 'node:util'
import { isSameData } from '../../../core/model/serialization/same-data.ts'
import type { Statement } from '../../../core/db/connection.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { describeIssues } from '../../../core/model/schema.ts'
import type { Stream } from '../declarations/stream.ts'
import { serialize } from '../../../core/model/serialization/serialize.ts'
import { validate } from '../../../core/model/serialization/validate.ts'
import { uuid } from '../../../core/base/world/random.ts'
import { createLogger } from '../../../core/telemetry/logger.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { StreamScope } from './placement.ts'
import { keyParams } from './store.ts'
import type { StreamKey } from './stored-event.ts'

/** The maximum length of a state as JSON. */
const STATE_LENGTH_MAX = 4_000_000

/** For each process and stream type. A simulation has a world for each process. */
const fingerprints = new WeakMap<object, Map<Stream, string>>()

/** Identifies the code that computes the stream's state, if the stream has snapshots (snapshots-match-their-code). */
export function fingerprintOf(
  { world, settings }: Pick<StreamScope, 'world' | 'settings'>,
  stream: Stream,
): string | undefined {
  if (stream.snapshot === undefined) return undefined
  const byStream = fingerprints.getOrInsertComputed(world, () => new Map())
  const known = byStream.get(stream)
  if (known !== undefined) return known
  const events = stream.events.map(({ name, version, upcast }) => [
    name,
    version,
    Object.values(upcast).map(String),
  ])
  const initial = [String(stream.initial), inspect(stream.initial(), { depth: null })]
  const release = settings?.release ?? uuid(world.random, world.clock.wallMs())
  const code = JSON.stringify([
    release,
    stream.snapshot.version,
    String(stream.evolve),
    initial,
    events,
  ])
  const fingerprint = createHash('sha256').update(code).digest('hex').slice(0, 32)
  byStream.set(stream, fingerprint)
  return fingerprint
}

/** Says why reads are slower than they could be. An embedded database has only one process. */
export function reportUnsharedSnapshots(context: ServiceContext): void {
  const { service, settings, database } = context
  if (settings?.release !== undefined || database.exclusive) return
  if (service.streams.every(({ snapshot }) => snapshot === undefined)) return
  createLogger(context).info(
    'each process uses only its own snapshots of streams. To share them, set HOLDFAST_RELEASE to the commit.',
  )
}

/** Returns the stored state, or `undefined` if its schema no longer accepts it. */
export async function decodeSnapshot(
  { snapshot }: Stream,
  json: string,
): Promise<{ readonly state: unknown } | undefined> {
  if (snapshot === undefined) return undefined
  const result = await validate(snapshot.schema, JSON.parse(json))
  return result.issues === undefined ? { state: result.value } : undefined
}

/**
 * Builds the statement that stores a snapshot, or returns the reason why there is none (only-exact-states-are-stored).
 */
export async function snapshotStatement(
  scope: StreamScope,
  key: StreamKey,
  { state, version }: { readonly state: unknown; readonly version: number },
): Promise<Statement | HoldfastError> {
  const { name, snapshot } = key.stream
  const reject = (problem: string): HoldfastError =>
    new HoldfastError('HF_STREAM_INVALID', {
      detail: `no snapshot of a stream '${name}' was stored, because its state ${problem}`,
      fix: 'Make `snapshot.schema` describe the whole state, without transforms, and keep the state small.',
    })
  if (snapshot === undefined) return reject('has no schema')
  const result = await serialize(snapshot.schema, state, 'input')
  if (result.issues !== undefined)
    return reject(`does not match its schema: ${describeIssues(result.issues)}`)
  const { text = 'null', parsed } = result
  if (!isSameData(parsed, state)) return reject('is changed by its schema or by JSON')
  if (text.length > STATE_LENGTH_MAX)
    return reject(`has ${text.length} characters as JSON, and the limit is ${STATE_LENGTH_MAX}`)
  return {
    text: UPSERT,
    params: [...keyParams(key), version, fingerprintOf(scope, key.stream), text],
  }
}

const UPSERT = `
  insert into hf.stream_snapshot (stream, tenant, stream_id, version, fingerprint, state)
  values ($1, $2, $3, $4, $5, $6)
  on conflict (stream, tenant, stream_id) do update
    set version = excluded.version, fingerprint = excluded.fingerprint, state = excluded.state`
