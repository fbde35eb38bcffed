/**
 * Reads streams without locking them. This is the `streams` object of a query.
 */
import { InvalidTokenError } from '../../../core/base/errors/error.ts'
import type { Stream } from '../declarations/stream.ts'
import type { StreamState } from '../declarations/stream-client.ts'
import { checkInteger, checkOptions, keyOf } from './arguments.ts'
import type { StreamScope } from './placement.ts'
import { foldAndCheck } from './snapshot-check.ts'
import { PAGE_EVENTS_MAX, readPage, type StreamTransaction, VERSION_MAX } from './store.ts'
import { decodeEvent, type StoredEvent, type StreamKey } from './stored-event.ts'

const HISTORY_LIMIT_DEFAULT = 100

/** The run-time form of `StreamHistory`. */
export interface History {
  readonly events: readonly StoredEvent[]
  readonly next: number | undefined
}

/** The options of `history`. */
export interface HistoryOptions {
  readonly after?: number | undefined
  readonly limit?: number | undefined
}

/** The run-time form of `StreamReader`. */
export class Reader {
  readonly #scope: StreamScope
  readonly #tx: StreamTransaction

  constructor(scope: StreamScope, tx: StreamTransaction) {
    this.#scope = scope
    this.#tx = tx
  }

  async read(
    stream: Stream,
    id: string,
    options: { readonly version?: number | undefined } = {},
  ): Promise<StreamState<unknown>> {
    const key = keyOf(this.#scope, stream, id)
    checkOptions(stream, options, ['version'])
    const { version: wanted = VERSION_MAX } = options
    const upTo = Math.min(checkInteger(stream, 'version', wanted), VERSION_MAX)
    const { state, version } = await foldAndCheck(this.#scope, this.#tx, key, { upTo })
    return { state, version }
  }

  async history(stream: Stream, id: string, options: HistoryOptions = {}): Promise<History> {
    return readHistory(this.#tx, keyOf(this.#scope, stream, id), options)
  }
}

/** Returns one page of a stream's events. */
export async function readHistory(
  tx: StreamTransaction,
  key: StreamKey,
  options: HistoryOptions,
): Promise<History> {
  const { stream } = key
  checkOptions(stream, options, ['after', 'limit'])
  const { after = 0, limit = HISTORY_LIMIT_DEFAULT } = options
  if (!Number.isInteger(after) || after < 0)
    throw new InvalidTokenError(`\`after\` must be a version of the stream '${stream.name}'`)
  const { rows, currentVersion } = await readPage(tx, key, {
    after: Math.min(after, VERSION_MAX),
    limit: checkInteger(stream, 'limit', limit, [1, PAGE_EVENTS_MAX]),
  })
  const events = await Promise.all(rows.map(async (row) => decodeEvent(stream, row)))
  const last = rows.at(-1)?.version ?? currentVersion
  return { events, next: last < currentVersion ? last : undefined }
}
