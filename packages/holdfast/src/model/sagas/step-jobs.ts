/**
 * Declares the jobs that run the functions of a saga's `run` steps (ADR 0089).
 */
import type { Job } from '../jobs/job.ts'
import { unchecked } from '../unchecked.ts'
import { flattenSteps, type StepFunction } from './saga-builder.ts'
import type { Saga } from './saga.ts'

/** Most such functions wait for an SDK. For other limits, a step starts a declared job as its child. */
const PER_INSTANCE = 100

/** Returns the name of the job that runs a step or its compensation. */
export function stepJobName(saga: string, step: string, isCompensation: boolean): string {
  return `${saga}/${step}${isCompensation ? '/compensate' : ''}`
}

/** Returns the jobs of a saga. `features/sagas/run-step.ts` gives their functions the saga's state. */
export function stepJobsOf(saga: Saga): readonly Job[] {
  const { service, principal, retentionMs, version, location } = saga
  return flattenSteps(saga.steps).flatMap((step) => {
    if (step.kind !== 'run') return []
    const toJob = (run: StepFunction, isCompensation: boolean): Job => ({
      name: stepJobName(saga.name, step.name, isCompensation),
      saga: saga.name,
      service,
      principal,
      input: unchecked(),
      result: unchecked(),
      run,
      timeoutMs: step.attemptTimeoutMs,
      retry:
        isCompensation || step.phase === 'after-pivot'
          ? { ...step.retry, maxAttempts: Infinity }
          : step.retry,
      concurrency: { perInstance: PER_INSTANCE },
      onDuplicate: 'ignore',
      retentionMs,
      // A release parks the job if it cannot read the state. The saga itself converts that state.
      version,
      upcast: Object.fromEntries(
        Object.keys(saga.upcast).map((from) => [from, (input: unknown) => input]),
      ),
      location,
    })
    return [toJob(step.run, false), ...(step.compensation ? [toJob(step.compensation, true)] : [])]
  })
}
