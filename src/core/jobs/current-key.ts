/**
 * Checks the key of a claimed job or run against the `key` function of this release.
 *
 * The claim has applied the limits of the stored key. SQL may have stored none, and an earlier release another one.
 * Such an item is released with its current key, and claimed again under the limits of that key.
 * In the same way, a job that was enqueued without the order of its declaration joins that order (`order.ts`).
 *
 * Invariant:
 *   key-changes-are-bounded: An item changes its key at most `CHANGES_MAX` times before an attempt. Otherwise two
 *     releases with different functions, or a function that is not deterministic, would keep it from ever starting.
 */
import type { Job } from '../model/jobs/job.ts'
import type { Release } from '../queue/transitions.ts'
import type { ClaimedItem } from '../queue/kind.ts'
import { type AttemptCounts, setCountSql } from './attempt-notes.ts'
import { JOIN_ORDER_SQL } from './order.ts'
import { jobValues } from './values.ts'

const CHANGES_MAX = 3

/** The release of an item whose key has changed, and the assignment that goes with it. */
export interface KeyChange {
  readonly release: Release
  readonly assignment: string
}

type Item = Pick<ClaimedItem, 'key' | 'attempt'> & {
  readonly commits: number
  readonly context: AttemptCounts & { readonly isOrdered?: boolean }
}

/** Returns nothing if the item can start with its stored key. @throws the error of `key`; HF_JOB_INVALID */
export function findKeyChange(job: Job, item: Item, input: unknown): KeyChange | undefined {
  const { context } = item
  // A run can work for months in its first attempt, so each of its saves begins a new count too.
  const attempt = item.attempt + item.commits
  // SQL, or the declaration of a producer, can give a key to a job whose worker has no function for it.
  if (job.key === undefined) return undefined
  const count = context.keyChanges?.attempt === attempt ? context.keyChanges.count : 0
  const joinsOrder = job.isOrdered === true && (context.isOrdered !== true || item.key === '')
  if (count >= CHANGES_MAX && !joinsOrder) return undefined
  const what = `the key of '${job.workflow ?? job.name}'`
  // The function was declared for this job's input.
  const key = jobValues.checkKey(job.key(input as never), what)
  if (joinsOrder) return { release: { status: 'ready', key }, assignment: JOIN_ORDER_SQL }
  if (key === item.key) return undefined
  const assignment = setCountSql('keyChanges', { attempt, count: count + 1 })
  return { release: { status: 'ready', key }, assignment }
}
