/**
 * Reports a program that exits because its statement collided with another one, as happens when several
 * instances migrate at once. It is restarted and usually succeeds then, which would hide the bug.
 */
import type { DatabaseServer } from '../../database/server.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { type Allow, isAllowed } from './allow.ts'

/** Matches the SQLSTATEs of a deadlock, a serialization failure, a duplicate, and `tuple concurrently updated`. */
const COLLISION = /^(?:40P01|40001|23505|42P0[467]|42701|42710|42723|XX000)$/

/** How soon after the error the program must exit, in microseconds. */
const EXIT_US_MAX = 1_000_000

/** Returns the violation, if there is one. Call it when a program has exited although no fault was injected. */
export function findStartupRace(
  exited: Incarnation,
  servers: Iterable<DatabaseServer>,
  allow: Allow | undefined,
): { readonly check: string; readonly detail: string } | undefined {
  const { name, service } = exited.process
  for (const server of servers) {
    const failure = server.findLastFailure(exited)
    if (
      failure === undefined ||
      !COLLISION.test(failure.code) ||
      server.nowUs - failure.atUs > EXIT_US_MAX
    )
      continue
    const detail = `${name} exited after ${failure.statement} failed with ${failure.code}: ${failure.message}`
    if (!isAllowed(allow, `${service} start`, detail))
      return { check: `${service} start does not fail`, detail }
  }
  return undefined
}
