/**
 * Detects where a timeout in virtual time gives another outcome than PostgreSQL's own timer would.
 */
import type { SessionSettings } from './session-settings.ts'
import { DEADLOCK } from './sql-error.ts'

/** PostgreSQL's default. */
const DEADLOCK_TIMEOUT_MS = 1_000

const CATCHES = String.raw`exception\s+when\s.*(lock_not_available|55P03|others)`

/** Lists the routines that can catch a lock timeout, and the tables whose triggers they are. */
const CATCHING_SQL = `
  select unnest(array[proname, relname])::text as name
  from pg_proc left join pg_trigger on tgfoid = pg_proc.oid left join pg_class on pg_class.oid = tgrelid
  where pronamespace::regnamespace::text not in ('pg_catalog', 'hf') and prosrc ~* '${CATCHES}'`

/** Returns true if a routine of a statement might have caught its lock timeout, which it cannot here. */
export function mayCatchLockTimeout(
  text: string,
  peek: (text: string) => readonly Record<string, unknown>[],
): boolean {
  if (new RegExp(CATCHES, 'is').test(text)) return true
  const words = new Set(text.toLowerCase().match(/\w+/g))
  return peek(CATCHING_SQL).some(({ name }) => words.has(String(name).toLowerCase()))
}

/** Returns true for a deadlock that a timeout would have ended first. The simulator detects one at once. */
export function isEarlyDeadlock(code: string, settings: SessionSettings): boolean {
  if (code !== DEADLOCK.code) return false
  const { ms = Infinity } = settings.findWaitLimit(0) ?? {}
  return ms < (settings.readMs('deadlock_timeout') || DEADLOCK_TIMEOUT_MS)
}
