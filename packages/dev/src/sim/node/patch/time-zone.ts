/**
 * Sets the time zone to UTC during a simulation, as on most servers.
 *
 * `pg` serializes and parses dates in the local time zone, so the value of a `date` column would
 * otherwise depend on the machine. The `TZ` variable affects the whole host process while the
 * simulation runs.
 *
 * Limitation: a worker thread has only a copy of the environment, so it keeps the time zone of the
 * host process.
 */
import { mainRealm } from 'holdfast/internal'

/** Switches the host process to UTC and returns a function that restores the previous time zone. */
export function switchToUtc(): () => void {
  const { env } = mainRealm().process
  const original = env['TZ']
  env['TZ'] = 'UTC'
  return () => {
    if (original === undefined) delete env['TZ']
    else env['TZ'] = original
  }
}
