/**
 * Returns the items of claims whose responses were lost, and the large items that could not be read after their claim.
 *
 * Such a claim may have committed. If its leases expired, they would count as interrupted attempts, which parks an item
 * with `maxAttempts: 1`. Only the worker that sent the claim knows that nothing has started, so it releases the items.
 *
 * Invariant: an item is released only if its `owner` is a claim that has failed in this process, or that has left the
 * item unread. No attempt is ever created for such an item, and no other claim has the same owner
 * (`ClaimRequest.owner`).
 */
import { isHoldfastError } from '../base/errors/error.ts'
import { isHeldSql, isOwnedSql } from '../db/bucket-fence.ts'
import { USE_TIMER_INDEX } from '../db/planner-hints.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { DeclaredQueue, WorkTable } from './kind.ts'
import { leaseMsOf } from './lease-duration.ts'
import { select } from './periodic-statements.ts'
import { RELEASE_COLUMNS, RELEASE_SQL, toReleaseRow } from './transitions.ts'

/** Bounds the remembered claims and unread items. The leases of any further ones expire. */
const CLAIMS_MAX = 10_000

/**
 * `$1` holds the names of the queues, and `$3` the release. Each element of `$2` is an owner, which a space and the ID
 * of one item can follow. Locked items are skipped.
 */
const releaseSql = ({ table, wouldWaitSql = 'false' }: WorkTable): string => `
  update hf.${table}
  set ${RELEASE_SQL}
  from json_to_record($3::text::json) as ending(${RELEASE_COLUMNS})
  where ctid = any(array(
      select ctid
      from hf.${table} as item
      where name = any($1::text[])
        and status = 'running'
        and ${USE_TIMER_INDEX}
        and array[owner, owner || ' ' || id] && $2::text[]
        and ${isOwnedSql()}
        and not (${wouldWaitSql})
      for no key update skip locked
    ))
    and ${isHeldSql()}`

type Kind = WorkTable & { readonly queues: readonly DeclaredQueue[] }

/** The claims of one worker whose outcomes are unknown. */
export class LostClaims {
  readonly #context: Runtime
  readonly #kind: Kind
  /** The monotonic time at which each owner's claim has failed. */
  readonly #claims = new Map<string, number>()

  constructor(context: Runtime, kind: Kind) {
    this.#context = context
    this.#kind = kind
  }

  /** Remembers a claim that has thrown `error`, unless it has certainly had no effect. */
  add(owner: string, error: unknown): void {
    if ((isHoldfastError(error) && error.effect === 'none') || this.#claims.size >= CLAIMS_MAX)
      return
    this.#claims.set(owner, this.#context.world.clock.monotonicMs())
  }

  /** Remembers items of a claim that will not be started. */
  addUnread(owner: string, items: readonly { readonly id: string }[]): void {
    for (const { id } of items.slice(0, CLAIMS_MAX - this.#claims.size))
      this.#claims.set(`${owner} ${id}`, this.#context.world.clock.monotonicMs())
  }

  /**
   * Makes their items ready again. A claim can still commit after it has timed out here, so each is looked for until
   * a lease has passed.
   *
   * @throws HF_DB_*
   */
  async release(): Promise<void> {
    if (this.#claims.size === 0) return
    const { database, world } = this.#context
    const forgetMs = world.clock.monotonicMs() - leaseMsOf(this.#context)
    const claims = [...this.#claims]
    await select(
      database,
      releaseSql(this.#kind),
      this.#kind.queues.map(({ name }) => name),
      claims.map(([owner]) => owner),
      JSON.stringify(toReleaseRow({ status: 'ready' })),
    )
    for (const [owner, failedMs] of claims) if (failedMs < forgetMs) this.#claims.delete(owner)
  }
}
