/**
 * Reads the items whose payloads were too large for the response of their claim, after that has committed.
 *
 * Invariants:
 *   large-items-are-read-without-locks: The statement locks nothing, so a worker that stops reading delays no other.
 *   large-items-are-read-in-portions: A worker has one such statement in flight, and its response ends with the item
 *     that fills a portion. So a slow link delays the items, but lets each statement finish.
 *   unread-items-have-time-to-start: No heartbeat renews the lease of an unread item. One that cannot be read early in
 *     its lease returns to the queue, which costs it no attempt.
 */
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { queryAllByIndex } from '../db/planner-settings.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { UnreadItem } from './claim.ts'
import { type ClaimFacts, claimedItemSql, createItemReader } from './claimed-columns.ts'
import type { ClaimedItem, WorkTable } from './kind.ts'
import { leaseMsOf } from './lease-duration.ts'
import { memoize } from './memoize.ts'

const PORTION_BYTES = 1_048_576

/** The parts of a lease within which a read has to begin, and for which it may then last. */
const LEASE_PARTS = { beginsWithin: 0.5, timeout: 0.4 }

/** Selects a row for each of the first items of $1, a JSON array of `UnreadItem`. $2 is the owner of their leases. */
const portionSql = memoize(
  (kind: WorkTable) => `
  -- Each step reads one item, which is null if the claim no longer has it.
  with recursive portion(position, claimed, bytes) as (
    select 0, null::text, 0
    union all
    select position + 1, next.claimed, bytes + coalesce(octet_length(next.claimed), 0)
    from portion,
      lateral (select (select $1::text::jsonb) -> position as unread ${OPTIMIZATION_FENCE}) as given,
      lateral (
        select (
          select ${claimedItemSql(kind)}::text
          from hf.${kind.table} as item, lateral (select (unread ->> 'unreadSince')::timestamptz as ready_at) as place
          where (name, tenant, id) = (unread ->> 'name', unread ->> 'tenant', (unread ->> 'id')::uuid)
            and owner = $2
        ) as claimed
        ${OPTIMIZATION_FENCE}
      ) as next
    where unread is not null
      and bytes < ${PORTION_BYTES}
  )
  select claimed
  from portion
  where position > 0`,
)

/** The reads of one worker. */
export class LargeItems<Item extends ClaimedItem> {
  readonly #context: Runtime
  readonly #kind: WorkTable
  #lastRead: Promise<unknown> = Promise.resolve()

  constructor(context: Runtime, kind: WorkTable) {
    this.#context = context
    this.#kind = kind
  }

  /**
   * Returns the first of these items, with `undefined` for one whose lease has been lost. It returns none if it is too
   * late for them. `sentMs` is the monotonic time before their claim.
   *
   * @throws HF_DB_*
   */
  readPortion(
    items: readonly UnreadItem[],
    claim: ClaimFacts & { readonly sentMs: number },
  ): Promise<readonly (Item | undefined)[]> {
    const read = this.#lastRead.then(() => this.#read(items, claim))
    this.#lastRead = Promise.allSettled([read]).then(() => undefined)
    return read
  }

  async #read(
    items: readonly UnreadItem[],
    claim: ClaimFacts & { readonly sentMs: number },
  ): Promise<readonly (Item | undefined)[]> {
    const { database, world } = this.#context
    const leaseMs = leaseMsOf(this.#context)
    if (world.clock.monotonicMs() - claim.sentMs > LEASE_PARTS.beginsWithin * leaseMs) return []
    const params = [JSON.stringify(items), claim.owner]
    const [result] = await queryAllByIndex(
      database,
      [{ text: portionSql(this.#kind), params, isPlannedOnce: true }],
      { timeoutMs: Math.ceil(LEASE_PARTS.timeout * leaseMs) },
    )
    const toItem = createItemReader<Item>(this.#kind, claim)
    // The statement determines the row type.
    const rows = result?.rows as readonly { readonly claimed: string | null }[]
    return rows.map(({ claimed }) => (claimed === null ? undefined : toItem(JSON.parse(claimed))))
  }
}
