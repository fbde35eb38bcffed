/**
 * Converts rows of `hf.stream_event` to the events that application code receives.
 *
 * An erasure rewrites payloads in place, so a reader needs no special case for erased data.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { describeIssues } from '../../../core/model/schema.ts'
import type { DeclaredEvent, Stream } from '../declarations/stream.ts'
import { andThen, toSchemaInput, validate } from '../../../core/model/serialization/validate.ts'
import { toDate } from '../../../core/base/world/timestamp.ts'

/** Identifies one stream. `tenant` is empty in a service without tenancy. */
export interface StreamKey {
  readonly stream: Stream
  readonly tenant: string
  readonly id: string
}

/** A row of `hf.stream_event`, as `EVENT_COLUMNS` selects it. */
export interface EventRow {
  readonly stream: string
  readonly tenant: string
  readonly streamId: string
  readonly version: number
  readonly id: string
  readonly type: string
  readonly payloadVersion: number
  /** JSON text. */
  readonly payload: string
  /** Milliseconds since the Unix epoch. */
  readonly recordedAtMs: number
}

/** The select list of an `EventRow`, for `hf.stream_event as e`. */
export const EVENT_COLUMNS = `e.stream, e.tenant, e.stream_id as "streamId", e.version, e.id, e.type,
  e.payload_version as "payloadVersion", e.payload::text as payload,
  round(date_part('epoch', e.recorded_at) * 1000) as "recordedAtMs"`

/** The run-time form of `RecordedEvent`. */
export interface StoredEvent {
  readonly type: string
  readonly data: unknown
  readonly streamId: string
  readonly version: number
  readonly id: string
  readonly recordedAt: Date
}

/**
 * Upcasts and parses an event. Returns a promise only if its schema does.
 *
 * @throws HF_STREAM_UNREADABLE (effect none)
 */
export function decodeEvent(
  stream: Pick<Stream, 'name' | 'events'>,
  row: Omit<EventRow, 'stream' | 'tenant'>,
): StoredEvent | Promise<StoredEvent> {
  const { type, streamId, version, id } = row
  const fail = failureOf(stream, row)
  const declared = findDeclared(stream, row, fail)
  return andThen(validate(declared.payload, upcast(declared, row, fail)), (result) =>
    result.issues === undefined
      ? { type, data: result.value, streamId, version, id, recordedAt: toDate(row.recordedAtMs) }
      : fail(`does not match its schema: ${describeIssues(result.issues)}`, result.cause),
  )
}

/**
 * Returns the upcast payload as the input of its schema, so that it can be stored again without
 * applying a transform twice.
 *
 * @throws HF_STREAM_UNREADABLE (effect none)
 */
export function decodeInput(stream: Source, row: Row): unknown {
  const fail = failureOf(stream, row)
  const declared = findDeclared(stream, row, fail)
  return toSchemaInput(declared.payload, upcast(declared, row, fail))
}

type Source = Pick<Stream, 'name' | 'events'>
type Row = Omit<EventRow, 'stream' | 'tenant'>
type Fail = (problem: string, cause?: unknown) => never

function failureOf({ name }: Source, { id, type, version }: Row): Fail {
  return (problem, cause) => {
    throw new HoldfastError('HF_STREAM_UNREADABLE', {
      detail: `the event ${id} ('${type}', version ${version} of a stream '${name}') ${problem}`,
      cause,
    })
  }
}

function findDeclared({ events }: Source, { type }: Row, fail: Fail): DeclaredEvent {
  return events.find(({ name }) => name === type) ?? fail("is not in this release's `events`")
}

function upcast(
  declared: DeclaredEvent,
  { payload, payloadVersion }: Pick<EventRow, 'payload' | 'payloadVersion'>,
  fail: Fail,
): unknown {
  if (payloadVersion > declared.version) {
    fail(
      `has the payload version ${payloadVersion}, but this release supports versions up to ${declared.version}`,
    )
  }
  let current: unknown = JSON.parse(payload)
  for (let step = payloadVersion; step < declared.version; step += 1) {
    const toNext = declared.upcast[step] ?? fail(`needs an upcaster for payload version ${step}`)
    try {
      current = toNext(current)
    } catch (cause) {
      fail(`made the upcaster for payload version ${step} throw`, cause)
    }
  }
  return current
}
