/**
 * Finds everything that some jobs or runs have passed their data to, by its origins (`runtime/origins.ts`, ADR 0147).
 *
 * No index has the origins, because every job would pay for it. A search therefore reads the tables, once for a whole
 * batch.
 *
 * Invariant:
 *   one-snapshot-covers-all-tables: Each round is one statement. Work that is about to start other work is therefore
 *     either found unfinished, or found together with what it has started.
 */
import { isOwnedSql } from '../../db/bucket-fence.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { unqualifyId } from '../../runtime/tenant-id.ts'
import { labelOf } from '../../transaction/erased-responses.ts'
import { AWAITS_DECISION_SQL, IS_EXPIRED_SQL } from '../../jobs/failures.ts'
import { ORIGINS_MAX } from '../../runtime/origins.ts'
import { IS_ERASED_SQL } from '../../jobs/columns.ts'
import type { CallerStore } from '../../jobs/store.ts'
import { EVENT_TENANT_SQL, IS_DEAD_LETTER_SQL } from './events.ts'
import { HAS_LABELS_SQL, LABELS_SQL } from './responses.ts'

/** What can be erased now, and what has been. */
type Erasable = 'finished' | 'dead-letter' | 'response' | 'erased'

/** Something that has data from a job or a run. `name`, `tenant` and `id` are the key of its row. */
export interface Copy extends Readonly<Record<'name' | 'tenant' | 'id', string>> {
  readonly origin: string
  readonly state: Erasable | keyof typeof OBSTACLES
  /** The ID by which the application knows it. */
  readonly shownId: string
  /** The value of `ATTEMPT_MARK_SQL`. */
  readonly mark: string | null
  /** True if work can descend from it without having `origin` among its origins. */
  readonly leadsFurther: boolean
  /** False if it belongs to a tenant that the caller may not reach. */
  readonly isOwn: boolean
}

/** Changes whenever a finished row of `hf.job` runs again. It is null for an unfinished one. */
export const ATTEMPT_MARK_SQL = `(case when expires_at is not null
  then coalesce(extract(epoch from started_at), 0)::text
end)`

const OBSTACLES = {
  unfinished: (what: string) =>
    `has started ${what}, which is unfinished. Wait until that has ended, also if you cancel it.`,
  shared: (what: string) =>
    `has started ${what}, which has failed and may have been joined by other work. Retry, dismiss or erase that.`,
  undelivered: (what: string) =>
    `has emitted an event for ${what}, which is not delivered yet. Wait for it.`,
  schedule: (what: string) => `has scheduled ${what}. Remove that schedule.`,
  receiver: (what: string) =>
    `has sent an event to ${what}, which has other data too. Erase that run.`,
} as const

/** The rounds of one search. Only a chain of several hundred links needs more, if it is not erased from its start. */
const ROUNDS_MAX = 100

const IS_WANTED = 'origin in (select id from wanted)'
const IS_OWN = '$2::text is null or tenant = $2::text'

/** $1 has the origins as JSON. $2 is the tenant to which the caller is confined, or null, and $3 is its label. */
const SELECT_COPIES = `
  with wanted(id) as (select json_array_elements_text($1::text::json)),
  copy(origin, state, name, tenant, id, "shownId", mark, "leadsFurther", "isOwn") as (
    -- Jobs and runs. A child that version 0.4 has started has only its parent.
    select origin,
      case
        when expires_at is null then 'unfinished'
        when ${IS_ERASED_SQL} then 'erased'
        when unique_key is not null and ${AWAITS_DECISION_SQL} then 'shared'
        else 'finished'
      end,
      name::text collate "default", tenant::text collate "default", id::text,
      coalesce(run_id, id::text) collate "default", ${ATTEMPT_MARK_SQL},
      run_id is not null or coalesce(cardinality(string_to_array(context->>'origins', ' ')) >= ${ORIGINS_MAX}, true),
      ${IS_OWN}
    from hf.job as job, unnest(string_to_array(coalesce(context->>'origins', parent->>'id'), ' ')) as origin
    where (context->'origins' is not null or parent is not null)
      and ${IS_WANTED}
      and ${isOwnedSql()}
    union all
    -- Runs that have received an event.
    select origin, 'receiver', name, tenant, id::text, run_id, null, false, ${IS_OWN}
    from hf.job as job, unnest(string_to_array(context->>'senders', ' ')) as origin
    where context->'senders' is not null
      and ${IS_WANTED}
      and not ${IS_EXPIRED_SQL}
      and ${isOwnedSql()}
    union all
    select origin, 'schedule', name, tenant, id, id, null, false, ${IS_OWN}
    from hf.job_schedule, unnest(string_to_array(context->>'origins', ' ')) as origin
    where ${IS_WANTED}
      and ${isOwnedSql()}
    union all
    select origin, state, edge, '', row_id, event_id, null, false, ${IS_OWN} or tenant = ''
    from (
        select 'undelivered', edge, id, id, headers, bucket
        from hf.outbox
        union all
        select case when ${IS_DEAD_LETTER_SQL} then 'dead-letter' else 'undelivered' end,
          name collate "default", id::text, event_id, headers, bucket
        from hf.waiting_event
      ) as event(state, edge, row_id, event_id, headers, bucket),
      unnest(string_to_array(headers->>'origins', ' ')) as origin,
      lateral (select ${EVENT_TENANT_SQL}) as own(tenant)
    where headers->'origins' is not null
      and ${IS_WANTED}
      and ${isOwnedSql()}
    union all
    select origin, 'response', '', '', id::text, '', null, false,
      $2::text is null or $2::text = '' or $3::text = any(${LABELS_SQL})
    from hf.inbox, unnest(${LABELS_SQL}) as origin
    where ${HAS_LABELS_SQL}
      and ${IS_WANTED}
      and ${isOwnedSql()}
  )
  select to_json(copy)::text as fields
  from copy`

/** What erasing one job or run involves. */
export interface Plan {
  readonly copies: readonly Copy[]
  /** Why it cannot be erased yet, as sentences for a report. */
  readonly obstacle: string | undefined
  /** Like `obstacle`, for a run that is not its descendant but has received an event from it. */
  readonly receiver: string | undefined
}

/** The copies of a batch of jobs or runs at one moment. */
export class Trace {
  readonly #byOrigin = new Map<string, Copy[]>()
  readonly #erased = new Set<string>()

  /** Searches for the copies of the rows with these IDs. */
  static async of(store: CallerStore, ids: readonly string[]): Promise<Trace> {
    const trace = new Trace()
    const byOrigin = trace.#byOrigin
    const tenant = store.isConfined === true ? (store.tenant ?? '') : null
    let wanted = new Set(ids)
    for (let round = 0; round < ROUNDS_MAX && wanted.size > 0; round += 1) {
      for (const id of wanted) byOrigin.set(id, [])
      const params = [JSON.stringify([...wanted]), tenant, labelOf(tenant ?? '')]
      const { rows } = await store.executor.query<{ fields: string }>(SELECT_COPIES, params)
      wanted = new Set()
      for (const { fields } of rows) {
        const copy: Copy = JSON.parse(fields)
        byOrigin.get(copy.origin)?.push(copy)
        if (copy.leadsFurther && !byOrigin.has(copy.id)) wanted.add(copy.id)
      }
    }
    return trace
  }

  /** Returns the plan for one of the IDs. With `onlyOwn`, it ignores what belongs to other tenants. */
  planFor(id: string, { onlyOwn = false }: { readonly onlyOwn?: boolean } = {}): Plan {
    const found = new Map<string, Copy>()
    const origins = new Set([id])
    let obstacle: string | undefined
    for (const origin of origins) {
      const copies = this.#byOrigin.get(origin)
      if (copies === undefined)
        obstacle =
          'It has started a very long chain of work. Erase the job or the run that began the chain.'
      for (const copy of copies ?? []) {
        if (copy.leadsFurther) origins.add(copy.id)
        const isGone = copy.state === 'erased' || this.#erased.has(keyOf(copy))
        if (!isGone && (copy.isOwn || !onlyOwn)) found.set(`${copy.state} ${keyOf(copy)}`, copy)
      }
    }
    const all = [...found.values()]
    const copies = all.filter(({ state }) => state !== 'receiver')
    // Every run among the copies is one of the origins.
    const receiver = all.find((each) => each.state === 'receiver' && !origins.has(each.id))
    obstacle ??= copies.values().map(explain).find(Boolean)
    return { copies, obstacle, receiver: receiver && explain(receiver) }
  }

  /** Leaves rows out of later plans. */
  noteErased(rows: readonly Pick<Copy, 'name' | 'id'>[]): void {
    for (const row of rows) this.#erased.add(keyOf(row))
  }
}

/** Identifies a row among those of all tables. */
export const keyOf = ({ name, id }: Pick<Copy, 'name' | 'id'>): string => `${name} ${id}`

const isObstacle = (state: string): state is keyof typeof OBSTACLES =>
  Object.hasOwn(OBSTACLES, state)

function explain({ state, name, shownId, isOwn }: Copy): string | undefined {
  if (!isOwn && state !== 'response')
    return 'It has passed data to the work of another tenant. Erase it without a principal.'
  if (!isObstacle(state)) return undefined
  const shownName = name.startsWith(WORKFLOW_JOB_PREFIX)
    ? name.slice(WORKFLOW_JOB_PREFIX.length)
    : name
  return `It ${OBSTACLES[state](`'${shownName}' (ID ${unqualifyId(shownId)})`)}`
}
