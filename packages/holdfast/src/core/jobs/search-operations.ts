/**
 * Defines the two operator actions that list jobs or runs.
 */
import type { Database } from '../db/database.ts'
import { BATCH_ROWS } from '../queue/poll.ts'
import {
  type AdminOperation,
  list,
  onEachDatabase,
  type OperationCall,
  read,
} from '../operate/operation.ts'
import type { WorkPage } from '../model/jobs/work-filter.ts'
import { type Found, mergePages } from './search.ts'

/** One page, newest first. `next` is the `after` of the following one. */
export interface SearchResult<Item> {
  readonly items: readonly Item[]
  readonly next: string | null
  readonly stoppedEarly: boolean
}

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

function readLimit({ parameters }: OperationCall, max: number): number {
  return Math.floor(parameters.number('limit', 1, max) ?? 50)
}
