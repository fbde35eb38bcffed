/**
 * The SQL with which the simulator waits for schedules.
 */
import type { DueWork } from '../../execution/background/index.ts'

/** A schedule that has failed more often than this no longer interrupts a skip. */
const ATTEMPTS_MAX = 8

/** The next run of each schedule. */
export const SCHEDULE_DUE_WORK: DueWork = {
  table: 'hf.schedule',
  query: () => `
    select concat('schedule ', name) as name, next_at as due_at, 1 as timers, null as detail, slot_at
    from hf.schedule where isfinite(next_at) and not is_paused and attempts <= ${ATTEMPTS_MAX}`,
  retry: 'update hf.schedule set next_at = now() where claim is null and last_error ~ $1',
  recurring: { stop: `update hf.schedule set next_at = '2200-01-01'` },
}
