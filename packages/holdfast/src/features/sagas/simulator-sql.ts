/**
 * The SQL with which the simulator waits for sagas, and cancels and retries them.
 */
import { isHeldSql } from '../../db/index.ts'
import type { DueWork, Heartbeat } from '../../execution/background/index.ts'
import { CRASHES_PARKED } from './crashes.ts'
import { CHILDREN_WAIT_MS } from './planner.ts'
import { WAKE_SQL } from './store.ts'

/** A run waits for this many cycles of a saga that repeats. */
const CYCLES_AWAITED = 3

/** The sagas that are running, waiting for a time, or stuck. */
export const SAGA_DUE_WORK: DueWork = {
  table: 'hf.saga',
  // A claimed saga is running now. Its `wake_at` is only the expiry of the claim.
  query: () => `
    select concat('saga ', name, ' ', id) as name, 1 as timers, stuck_reason as detail,
      case when owner is null then wake_at else least(wake_at, updated_at) end as due_at,
      progress @? '$.steps[*].children.seenChanges'
        and wake_at > updated_at + interval '${CHILDREN_WAIT_MS / 1_000} seconds' - interval '1 minute' as is_fallback,
      (progress->'cycle'->>'index')::int >= ${CYCLES_AWAITED} and status = 'running' and stuck_reason is null
        and not progress @? '$.steps[*] ? (@.status == "running").failures' as is_endless,
      'saga ' || (context->'parent'->>'name') || ' ' || (context->'parent'->>'id') as parent
    from hf.saga
    where expires_at is null and not is_paused
      and coalesce(isfinite(wake_at), stuck_reason is not null)`,
}

/** Shows which definitions the running releases have. */
export const SAGA_HEARTBEAT: Heartbeat = {
  table: 'hf.saga_definition',
  key: `concat(name, ' ', hash)`,
  column: 'last_seen_at',
}

/** Returns a statement that cancels the saga with the name `$1` and the ID `$2`, if it still can. */
export function buildSimulatedCancel({ isSharded }: { readonly isSharded: boolean }): string {
  return `
    update hf.saga as saga set cancel_reason = 'Canceled by the simulator', ${WAKE_SQL}
    where name = $1 and id = $2 and status = 'running' and cancel_reason is null
      and progress ->> 'pivot' is distinct from 'passed'${isSharded ? ` and ${isHeldSql()}` : ''}`
}

/** Retries the saga with the name `$1` and the ID `$2`, if crashes have parked it. */
export const SIMULATED_RETRY: string = `
  update hf.saga as saga set crashes = 0, stuck_reason = null, ${WAKE_SQL}
  where name = $1 and id = $2 and crashes >= ${CRASHES_PARKED} and owner is null`
