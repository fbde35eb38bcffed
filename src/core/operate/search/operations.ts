/**
 * Defines the operator actions that list and count jobs or runs.
 */
import type { Database } from '../../db/database.ts'
import { BATCH_ROWS } from '../../queue/periodic-statements.ts'
import {
  type AdminOperation,
  list,
  onEachDatabase,
  type OperationCall,
  read,
} from '../operation.ts'
import type { Parameters } from '../parameters.ts'
import type { WorkPage } from '../../model/jobs/work-filter.ts'
import { addCounts } from './bounded-reads.ts'
import { type Found, mergePages } from './search.ts'
import type { Selection } from './selection.ts'
import { countStatuses, type StatusCounts } from './status-counts.ts'
import { operatorStore } from '../../jobs/store.ts'

/** One page, newest first. `next` is the `after` of the following one. */
export interface SearchResult<Item> {
  readonly items: readonly Item[]
  readonly next: string | null
  readonly stoppedEarly: boolean
}

/** The parameters that select by the time of creation. They are in ISO 8601, with an offset. */
export const TIME_RANGE: readonly string[] = ['createdAfter', 'createdBefore']

/** The longest list. The command line lists up to 100,000 items, and asks for one more to see if others follow. */
const LIMIT_MAX = 100_001

/**
 * Returns `search`, which reads one page at a bounded cost, and `list`, which follows its pages until it has `limit`
 * items. `find` reads the page of one database.
 */
export function searchOperations<Row>(
  filter: readonly string[],
  find: (
    call: OperationCall,
    database: Database,
    page: { readonly limit: number; readonly after: string | undefined },
  ) => Promise<WorkPage<Found<Row>>>,
): {
  readonly search: AdminOperation<SearchResult<Found<Row>>>
  readonly list: AdminOperation<readonly Found<Row>[]>
} {
  const parameters = [...filter, 'after', 'limit']
  const readPage = async (call: OperationCall, limit: number, after: string | undefined) =>
    mergePages(await onEachDatabase(call, (each) => find(call, each, { limit, after })), limit)
  return {
    search: {
      ...read(parameters, async (call) => {
        const after = call.parameters.optionalText('after')
        const page = await readPage(call, readLimit(call, BATCH_ROWS), after)
        return { ...page, next: page.next ?? null }
      }),
      withoutTables: { items: [], next: null, stoppedEarly: false },
    },
    list: list(parameters, async (call) => {
      const limit = readLimit(call, LIMIT_MAX)
      const items: Found<Row>[] = []
      let after = call.parameters.optionalText('after')
      do {
        const page = await readPage(call, Math.min(limit - items.length, BATCH_ROWS), after)
        items.push(...page.items)
        after = page.next
      } while (after !== undefined && items.length < limit)
      return items
    }),
  }
}

/** Returns the operation that counts each status of a list. `select` reads the other filters. */
export function countOperation(
  select: (call: OperationCall) => Selection,
): AdminOperation<StatusCounts> {
  const operation = read(['name', 'tenant', 'error', ...TIME_RANGE], async (call: OperationCall) =>
    addStatusCounts(
      await onEachDatabase(call, (each) =>
        countStatuses(operatorStore(each).executor, select(call)),
      ),
    ),
  )
  return { ...operation, withoutTables: {} }
}

/** Adds the counts of several shards or services. */
export function addStatusCounts(parts: readonly StatusCounts[]): StatusCounts {
  const statuses = new Set(parts.flatMap((each) => Object.keys(each)))
  return Object.fromEntries(
    Array.from(statuses, (status) => [
      status,
      addCounts(parts.flatMap((each) => each[status] ?? [])),
    ]),
  )
}

/** Reads the parameters in `TIME_RANGE`. */
export function readTimeRange(
  parameters: Parameters,
): Pick<Selection, 'createdAfterMs' | 'createdBeforeMs'> {
  const [createdAfterMs, createdBeforeMs] = TIME_RANGE.map((name) =>
    parameters.raw(name) === undefined ? undefined : parameters.time(name),
  )
  return { createdAfterMs, createdBeforeMs }
}

function readLimit({ parameters }: OperationCall, max: number): number {
  return Math.floor(parameters.number('limit', 1, max) ?? 50)
}
