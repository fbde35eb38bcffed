/**
 * Finds the time at which an idle worker has to wake up: the first timer, turn or end of a retention.
 */
import type { DeclaredQueue } from './kind.ts'
import {
  firstTurnsSql,
  IS_OWNED,
  MAY_WAKE,
  namesOf,
  queuesSql,
  type TimerKind,
  timersSql,
  versionsOf,
} from './work-scans.ts'

/**
 * Returns a SQL expression for the time at which an idle worker next has work. `bind` adds a
 * parameter and returns its placeholder.
 */
export function selectNextWork(
  kind: TimerKind,
  declared: readonly DeclaredQueue[],
  bind: (value: unknown) => string,
): string {
  const { table } = kind
  const queues = queuesSql(bind(namesOf(declared)), bind(versionsOf(declared)))
  return `least(
    -- The first timer or lease.
    (
      select min(due_at)
      from ${timersSql(kind, { from: queues, isInRange: () => 'true', condition: MAY_WAKE })}
    ),
    -- The first end of a retention. It is delayed, so that one wakeup purges many rows.
    (
      select expires_at + interval '10 minutes'
      from hf.${table}
      where expires_at is not null
        and ${IS_OWNED}
      order by expires_at
      limit 1
    ),
    -- The first turn.
    (
      select min(turn_at)
      from ${firstTurnsSql(table, queues)}
    )
  )`
}
