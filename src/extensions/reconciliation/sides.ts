/**
 * Reads one side of a comparison, from a records query or from a listing.
 */
import { isSameData } from '../../core/model/serialization/same-data.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import {
  type ComparedRecord,
  type PagedRecords,
  RECORD_LENGTH_MAX,
  type RecordsPage,
  type RecordsQuery,
} from './declarations/record-queries.ts'
import type { EdgeOperation } from '../../calls/model/edge.ts'
import type { RecordSource } from './declarations/reconciliation.ts'
import { parseDateMs, toDate } from '../../core/base/world/timestamp.ts'
import type { ComparisonCalls } from './calls.ts'
import { addDigest, type Digests, hashOf, partitionOf } from './digest.ts'

/** The records of one owner, for the duration of one comparison. */
export interface Side {
  digests(): Promise<Digests>
  /** Yields the records of some partitions, page by page. It is called after `digests`. */
  list(partitions: ReadonlySet<number>): AsyncIterable<readonly ComparedRecord[]>
}

/** The number of one side's records that a comparison aims to hold in memory at most. */
export const HELD_RECORDS = 100_000

/** Opens a side for the comparison that starts at `asOf`. */
export function openSide(source: RecordSource, calls: ComparisonCalls, asOf: string): Side {
  return 'query' in source ? openListing(source, calls, asOf) : openQuery(source, calls, asOf)
}

function openQuery(query: EdgeOperation<RecordsQuery>, calls: ComparisonCalls, asOf: string): Side {
  async function* readPages(partitions: readonly number[] | null): AsyncIterable<RecordsPage> {
    let after: string | null = null
    do {
      const output: unknown = await calls.readPage(query, { asOf, after, partitions })
      // The query's output schema has checked the page.
      const page = output as RecordsPage
      yield page
      after = page.next
    } while (after !== null)
  }
  return {
    async digests() {
      const digests: Digests = new Map()
      for await (const page of readPages(null)) {
        for (const [partition, count, sum] of page.digests)
          addDigest(digests, partition, { count, sum: BigInt(sum) })
      }
      return digests
    },
    async *list(partitions) {
      for await (const { records } of readPages([...partitions]))
        yield records.map(([key, value]) => ({ key, value }))
    },
  }
}

/** The owner cannot compute digests, so they are computed here. */
function openListing(listing: PagedRecords, calls: ComparisonCalls, asOf: string): Side {
  /** Keeping a small listing spares its owner a second pass. */
  let held: ComparedRecord[] | undefined = []
  return {
    async digests() {
      const digests: Digests = new Map()
      for await (const records of readListing(listing, calls, asOf)) {
        for (const record of records) {
          addDigest(digests, partitionOf(record.key), { count: 1, sum: hashOf(record) })
          if (held !== undefined && held.push(record) > HELD_RECORDS) held = undefined
        }
      }
      return digests
    },
    async *list(partitions) {
      for await (const records of held === undefined ? readListing(listing, calls, asOf) : [held])
        yield records.filter(({ key }) => partitions.has(partitionOf(key)))
    },
  }
}

async function* readListing(
  { query, first, next, records }: PagedRecords,
  calls: ComparisonCalls,
  asOf: string,
): AsyncIterable<readonly ComparedRecord[]> {
  const fail = (problem: string): HoldfastError =>
    new HoldfastError('HF_HANDLER_FAILED', {
      detail: `pagedRecords for '${query.target}.${query.operation.name}': ${problem}`,
    })
  // `pagedRecords` has checked that these functions and the query have the same types.
  let input = first(toDate(Number(parseDateMs(asOf)))) as never
  for (;;) {
    const output = (await calls.readPage(query, input)) as never
    const page = records(output)
    if (!Array.isArray(page) || !page.every(isRecord)) {
      throw fail(
        `\`records\` must return an array of { key, value }. Both must be strings without the character U+0000, of at most ${RECORD_LENGTH_MAX.key} and ${RECORD_LENGTH_MAX.value} characters`,
      )
    }
    yield page
    const following = next(output, input)
    if (following === undefined) return
    if (isSameData(following, input))
      throw fail('`next` returned the same input again. It must return undefined on the last page')
    input = following as never
  }
}

function isRecord(record: unknown): boolean {
  return (['key', 'value'] as const).every((field) => {
    const text: unknown = Object(record)[field]
    // PostgreSQL can store neither U+0000 nor half of a surrogate pair.
    if (typeof text !== 'string' || text.includes('\0') || !text.isWellFormed()) return false
    // PostgreSQL counts code points, of which a string never has more than its length.
    const max = RECORD_LENGTH_MAX[field]
    return text.length <= max || Array.from(text).length <= max
  })
}
