/**
 * The time zone of the simulated world: UTC, as that of most servers.
 *
 * `pg` sends and reads dates in the zone of its process, so that what a `date` column holds would depend on
 * where the machine stands. The variable `TZ` moves the whole machine process while a simulation runs.
 *
 * Limit: in a worker thread the variable is a copy, and the zone stays that of the machine process.
 */

/** Moves the machine process there. The result brings it back. */
export function moveToUtc(): () => void {
  const { env } = process
  const before = env['TZ']
  env['TZ'] = 'UTC'
  return () => {
    if (before === undefined) delete env['TZ']
    else env['TZ'] = before
  }
}
