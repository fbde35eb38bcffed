/**
 * The events with which `jobs.watch` and `workflows.watch` report the course of one job or run.
 */

import type { JobProgress, TenantOption } from './jobs/work-filter.ts'

/** The options of `watch`. */
export interface WatchOptions extends TenantOption {
  /**
   * The `position` of the last event that was received, such as a request's header `Last-Event-ID`. A position that
   * the work does not have causes a `reset`.
   *
   * @defaultValue all output is sent, from its first chunk
   */
  readonly after?: string | null | undefined
  /** Ends the iteration, without an error. @defaultValue it ends with the work, or when the loop is left */
  readonly signal?: AbortSignal | undefined
}

/**
 * One event of a watch. Pass its `position` as `after` to continue behind it.
 *
 * - `output`: a chunk that a step has passed to `write`.
 * - `reset`: discard all output so far, because a step runs again and replaces its part. The output then starts again
 *   from its first chunk.
 * - `progress`: the status and the progress, at the start and after each change. Changes that follow each other quickly
 *   are merged.
 * - `end`: the last event. It has the `result` if the work has completed. Its status is `not-found` if the work is no
 *   longer retained, or still does not exist 5 seconds after the watch has begun.
 */
export type WatchEvent<Status = string, Result = unknown, Chunk = unknown> = {
  readonly position: string
} & (
  | ([Chunk] extends [never]
      ? never
      : { readonly type: 'output'; readonly value: Chunk } | { readonly type: 'reset' })
  | {
      readonly type: 'progress'
      readonly status: Status
      readonly progress: JobProgress | undefined
    }
  | {
      readonly type: 'end'
      readonly status: Status | 'not-found'
      readonly result: Result | undefined
    }
)

/** The position before the first chunk. */
export const START_POSITION = '0'

/** The position of the event after which a stream has no more. */
export const END_POSITION = 'end'

/** True for the event of work that does not exist. */
export function isNotFound(event: WatchEvent): boolean {
  return event.type === 'end' && event.status === 'not-found'
}
