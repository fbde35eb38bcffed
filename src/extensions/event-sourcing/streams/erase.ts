/**
 * Erases personal data by rewriting a stream's events in place (ADR 0057).
 *
 * Invariants:
 *   erasure-keeps-the-structure: Versions, types and IDs do not change, and each payload still matches its schema.
 *   erasure-is-atomic: The events, their undelivered copies and the snapshot change in one transaction.
 *   erasure-upcasts-every-payload: Every payload is replaced by its current version, because an older one may hold
 *     fields that an upcaster or the schema drops, and that `redact` therefore does not know.
 */
import { isDeepStrictEqual } from 'node:util'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { partitionOf } from '../../../core/events/outbox/partition.ts'
import { orderingKeyOf } from './position.ts'
import { invalidUse } from './arguments.ts'
import { checkEvent } from './new-event.ts'
import { HAS_KEY, keyParams, type PageRow, readPage, type StreamTransaction } from './store.ts'
import { decodeInput, type StreamKey } from './stored-event.ts'
import { setErrorSql } from '../../../core/queue/error-pattern.ts'

/** The limit of the outbox (`core/events/outbox/writer.ts`). */
const PAYLOAD_BYTES_MAX = 1_000_000

/**
 * Redacts the events of a locked stream, and returns how many changed. `onRedacted` receives each
 * of those.
 */
export async function redactStream(
  tx: StreamTransaction,
  key: StreamKey,
  version: number,
  onRedacted: (row: PageRow) => void,
): Promise<number> {
  let count = 0
  for (let after = 0; after < version;) {
    const page = await redactPage(tx, key, after)
    for (const row of page.changed) onRedacted(row)
    count += page.changed.length
    after = page.last
  }
  await tx.frameworkQueryAll([
    { text: `delete from hf.stream_snapshot where ${HAS_KEY}`, params: keyParams(key) },
    { text: `update hf.stream set erased_at = now() where ${HAS_KEY}`, params: keyParams(key) },
  ])
  return count
}

async function redactPage(
  tx: StreamTransaction,
  key: StreamKey,
  after: number,
): Promise<{ readonly changed: readonly PageRow[]; readonly last: number }> {
  const { rows } = await readPage(tx, key, { after })
  const last = rows.at(-1)?.version
  assert(last !== undefined, `a stream '${key.stream.name}' has no gaps`)
  const changed = (await Promise.all(rows.map((row) => redactRow(key, row)))).flat()
  if (changed.length === 0) return { changed, last }
  const columns = [
    changed.map((row) => row.id),
    changed.map((row) => row.payloadVersion),
    changed.map((row) => row.payload),
  ]
  const partition = partitionOf({ key: orderingKeyOf(key.tenant, key.id), id: '' })
  await tx.frameworkQueryAll([
    { text: UPDATE_EVENTS, params: [...keyParams(key), ...columns, after, last] },
    { text: UPDATE_OUTBOX, params: [...columns, partition] },
    { text: UPDATE_WAITING, params: columns },
  ])
  return { changed, last }
}

/** Returns the redacted row, or no row if nothing changes. */
async function redactRow(key: StreamKey, row: PageRow): Promise<readonly PageRow[]> {
  const { stream } = key
  // `redact` was declared for this stream's events.
  const redacted = stream.redact?.({ type: row.type, data: decodeInput(stream, row) } as never)
  if (redacted?.type !== row.type)
    throw invalidUse(stream, `for an event '${row.type}', \`redact\` must return the same type`)
  const { payload = null, payloadVersion } = await checkEvent(key, redacted)
  if (payloadVersion === row.payloadVersion && isDeepStrictEqual(payload, JSON.parse(row.payload)))
    return []
  const json = JSON.stringify(payload)
  if (Buffer.byteLength(json) <= PAYLOAD_BYTES_MAX)
    return [{ ...row, payload: json, payloadVersion }]
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: `\`redact\` of the stream '${stream.name}' returned more than ${PAYLOAD_BYTES_MAX} bytes`,
  })
}

const UPDATE_EVENTS = `
  update hf.stream_event as e set payload = r.payload::jsonb, payload_version = r.payload_version,
    payload_bytes = octet_length(r.payload)
  from unnest($4::text[], $5::int[], $6::text[]) as r(id, payload_version, payload)
  where ${HAS_KEY} and e.version > $7 and e.version <= $8 and e.id = r.id`

const SET_PAYLOAD = `payload = r.payload::jsonb,
  headers = o.headers || jsonb_build_object('version', r.payload_version, 'bytes', octet_length(r.payload))`
const REDACTED = 'unnest($1::text[], $2::int[], $3::text[]) as r(id, payload_version, payload)'

const UPDATE_OUTBOX = `update hf.outbox as o set ${SET_PAYLOAD} from ${REDACTED} where o.partition = $4 and o.id = r.id`

// It follows the outbox, from which an event can move here meanwhile. The errors are replaced, because they may quote
// the payload.
const UPDATE_WAITING = `
  update hf.waiting_event as o set ${SET_PAYLOAD}, attempt_history = null,
    ${setErrorSql(`substring(o.error, '^HF_[A-Z_]+|^') || ': the message was erased'`)}
  from ${REDACTED} where o.event_id = r.id`
