/**
 * Computes the state of a stream from its snapshot and its events, one page at a time.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Stream } from '../declarations/stream.ts'
import type { StreamState } from '../declarations/stream-client.ts'
import { decodeSnapshot } from './snapshot.ts'
import { type PageRow, readPage, type StreamTransaction, VERSION_MAX } from './store.ts'
import { decodeEvent, type StreamKey } from './stored-event.ts'

/** Says how to read the stream. */
export interface FoldOptions {
  /** The version of the last event to include. @defaultValue the current version */
  readonly upTo?: number | undefined
  /** @defaultValue false */
  readonly shouldLock?: boolean
  /** The fingerprint of the snapshots that may be used. @defaultValue none is used */
  readonly fingerprint?: string | undefined
}

/** A state, and the number of events that had to be read for it. */
export interface Folded extends StreamState<unknown> {
  readonly eventsRead: number
}

/** Returns the state at the version that the stream had when the first page was read. */
export async function fold(
  tx: StreamTransaction,
  key: StreamKey,
  { upTo = VERSION_MAX, shouldLock = false, fingerprint }: FoldOptions,
): Promise<Folded> {
  const { stream } = key
  const first = await readPage(tx, key, { upTo, fingerprint, shouldLock })
  const restored = first.snapshot && (await decodeSnapshot(stream, first.snapshot.state))
  if (first.snapshot !== undefined && restored === undefined) return fold(tx, key, { upTo })
  const start = first.snapshot?.version ?? 0
  const end = Math.min(upTo, first.currentVersion)
  let state = await applyAll(stream, restored ? restored.state : stream.initial(), first.rows)
  let version = start + first.rows.length
  while (version < end) {
    const { rows } = await readPage(tx, key, { after: version, upTo: end })
    assert(rows.at(-1)?.version === version + rows.length, `a stream '${stream.name}' has no gaps`)
    state = await applyAll(stream, state, rows)
    version += rows.length
  }
  return { state, version, eventsRead: version - start }
}

async function applyAll(stream: Stream, from: unknown, rows: readonly PageRow[]): Promise<unknown> {
  let state = from
  for (const row of rows) {
    const decoded = decodeEvent(stream, row)
    const event = decoded instanceof Promise ? await decoded : decoded
    // `evolve` was declared for this state and these events.
    state = stream.evolve(state as never, event as never)
    if (state !== undefined && !(state instanceof Promise)) continue
    throw new HoldfastError('HF_STREAM_INVALID', {
      detail: `\`evolve\` of the stream '${stream.name}' returned ${state === undefined ? 'undefined' : 'a promise'} for the event '${row.type}'`,
      fix: 'Return the next state synchronously for every event, including those that change nothing.',
    })
  }
  return state
}
