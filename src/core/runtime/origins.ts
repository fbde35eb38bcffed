/**
 * The origins of a job, a run or an event are the jobs and runs that have led to it, oldest first. They are stored as
 * the IDs of those rows, with spaces between them. Work that a request has started has none.
 *
 * `erase` finds work by its origins (ADR 0147). It needs more than the last one, because retention can have deleted the
 * work in between. A job that enqueues its own successor forms an endless chain, so only the two ends are kept.
 */
import { currentContext } from '../telemetry/context.ts'

/** The length of a list that may have lost some of its IDs. */
export const ORIGINS_MAX = 8

/** Returns the origins of the work that the current operation starts. */
export function currentOrigins(): string | undefined {
  const { workRow, origins } = currentContext() ?? {}
  if (workRow === undefined) return origins
  // Nothing says which job of a batch the work is for, and erasing one must not erase the work of the others.
  if (workRow.isShared === true) return undefined
  const { id, context } = workRow
  if (context.origins === undefined) return id
  const ids = [...context.origins.split(' '), id]
  return (ids.length > ORIGINS_MAX ? ids.toSpliced(ORIGINS_MAX / 2, 1) : ids).join(' ')
}
