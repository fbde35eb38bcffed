/**
 * The progress that one attempt of a run publishes. It does no I/O.
 *
 * A step's report counts at once, as a job's does, and the heartbeat writes it. The function's report is part of a
 * plan, and is saved together with the outcome that has led to it. A replay can therefore skip the reports that it
 * repeats, and a transaction that is rolled back publishes none of those that follow it.
 */
import type { JobProgress } from '../model/jobs/work-filter.ts'
import { encodeProgress } from '../jobs/values.ts'
import { workflowValues } from './values.ts'
import type { Place } from '../encryption/values.ts'

/** Each progress is JSON text, or null to keep the stored one. */
export class RunProgress {
  readonly #publish: (progress: string) => void
  readonly #findPlace: (() => Place) | undefined
  #latest: string | null = null
  /** What the function has reported during the current plan, unless a step has reported since. */
  #planned: string | null = null
  #usesHeartbeat = false

  /** `publish` passes a progress to the heartbeat. */
  constructor(publish: (progress: string) => void, findPlace?: () => Place) {
    this.#publish = publish
    this.#findPlace = findPlace
  }

  /** What the save of the current plan writes. */
  get toSave(): string | null {
    return this.#planned ?? this.#latest
  }

  /** @throws HF_WORKFLOW_INVALID */
  readonly reportFromStep = (progress: JobProgress): void => {
    this.#latest = encodeProgress(progress, this.#findPlace?.(), workflowValues)
    this.#planned = null
    this.#usesHeartbeat = true
    this.#publish(this.#latest)
  }

  /** @throws HF_WORKFLOW_INVALID, also in a replay, which must take the same path as the first execution. */
  reportFromFunction(progress: JobProgress, isReplayed: boolean): void {
    const text = encodeProgress(
      progress,
      isReplayed ? undefined : this.#findPlace?.(),
      workflowValues,
    )
    if (!isReplayed) this.#planned = text
  }

  /** Discards the report of a plan that was not accepted. */
  beginPlan(): void {
    this.#planned = null
  }

  /** Adopts the report of the current plan. A plan that only starts a transaction is not saved. */
  acceptPlan(isSaved: boolean): void {
    if (this.#planned === null) return
    this.#latest = this.#planned
    this.#usesHeartbeat ||= !isSaved
    // Each renewal writes the heartbeat's progress again, so the heartbeat must not keep an older one.
    if (this.#usesHeartbeat) this.#publish(this.#latest)
  }
}
