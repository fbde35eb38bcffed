/**
 * Reports what one attempt of a run does, as telemetry events and spans.
 *
 * No span covers a whole run, because it can outlive any process, and a span is exported only when it ends.
 * Each attempt of a step is a child of the span in which the run was started (ADR 0047). If there was none, the first
 * worker records an empty span in its place, and saves its IDs with the journal.
 */
import { catalog } from '../base/errors/catalog.ts'
import type { Code } from '../base/errors/code.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { runAround } from '../runtime/attempt-scope.ts'
import { unqualifyId } from '../runtime/tenant-id.ts'
import { jobOperation } from '../model/jobs/job.ts'
import { stepGroupOf, type Workflow } from '../model/workflows/workflow.ts'
import {
  childTrace,
  formatTraceparent,
  isUndecided,
  newTrace,
  parseTraceparent,
  type Trace,
} from '../telemetry/trace-context.ts'
import { type ErrorDetails, reportError } from '../telemetry/report-error.ts'
import type { FailedWork } from '../telemetry/events.ts'
import { errorTypeOf } from '../telemetry/tracer.ts'
import { type OperationContext, runInContext, type WorkflowScope } from '../telemetry/context.ts'
import type { AttemptOptions } from '../jobs/attempt.ts'
import { isFailureReason } from '../jobs/failures.ts'
import type { Header, Journal, Notice } from './journal.ts'
import type { Action, StepOutcome } from './outcomes.ts'
import { isRecentMisfit } from './parking.ts'
import type { Plan } from './plan.ts'
import { runAsCaller } from './requests.ts'
import { attemptOf } from './states.ts'
import { toErrorOutcome } from './steps.ts'
import { workflowValues } from './values.ts'

const { invalidValue } = workflowValues

const MISTAKE_FIX = "Change the workflow's code as the message says, and deploy it."
const MISFIT_FIX =
  'Deploy code that fits the stored run. Guard a change to the steps with `w.since`, ' +
  'and give a changed input a `version` and an `upcast`.'

/** The reporter of one attempt. */
export class RunReporter {
  /** What each save must store, if the span that has started the run is not the parent of its steps. */
  readonly ownTraceparent: string | undefined
  readonly #options: AttemptOptions
  readonly #workflow: string
  readonly #id: string
  readonly #cycleOf: () => number
  readonly #context: OperationContext

  constructor(options: AttemptOptions, workflow: Workflow, cycleOf: () => number) {
    const { runtime, claimed } = options
    const { traceparent, principal } = claimed.context
    this.#options = options
    this.#cycleOf = cycleOf
    this.#workflow = workflow.name
    this.#id = claimed.runId ?? ''
    const given = parseTraceparent(traceparent)
    const trace = given === undefined || isUndecided(given) ? this.#findOrStartTrace(given) : given
    this.ownTraceparent = trace === given ? undefined : formatTraceparent(trace)
    this.#context = {
      trace,
      deadline: undefined,
      operation: jobOperation(runtime.work.name, workflow.job),
      principal,
      tenant: claimed.tenant || undefined,
      workRow: claimed,
      background: { kind: 'workflows' },
    }
  }

  #findOrStartTrace(given: Trace | undefined): Trace {
    const { runtime, claimed } = this.#options
    const saved: Partial<Header> = JSON.parse(claimed.checkpoint ?? '{}')
    const ids = parseTraceparent(saved.traceparent) ?? given ?? newTrace(runtime.world.random)
    if (!isUndecided(ids)) return ids
    const span = runtime.tracer?.start(undefined, {
      name: `run ${this.#workflow}`,
      kind: 'internal',
      attributes: {
        'holdfast.workflow.name': this.#workflow,
        'holdfast.workflow.id': unqualifyId(this.#id),
      },
      ids,
      isDetached: true,
    })
    span?.end()
    // Only the IDs are kept, so that this attempt's spans have the same parent as those of later attempts.
    return (span && parseTraceparent(formatTraceparent(span))) ?? ids
  }

  /** Runs the attempt of the run. `work` receives an error if it must not call the workflow's function. */
  inRun<T>(work: (refusal?: HoldfastError) => Promise<T>): Promise<T> {
    return runInContext(this.#context, () =>
      runAround(this.#options.runtime, this.#describe(undefined, undefined), work),
    )
  }

  /**
   * Runs one attempt of an action in its own span. `work` returns no outcome for a transaction that has
   * committed or was not attempted.
   */
  async inStep<T extends StepOutcome | undefined>(
    { entry, request, isCompensation }: Action,
    work: (scope: WorkflowScope) => Promise<T>,
  ): Promise<{ readonly outcome: T | StepOutcome; readonly traceId: string }> {
    const { runtime } = this.#options
    const { world, tracer } = runtime
    const { name: step, kind, children } = entry
    if (children === undefined || isCompensation)
      this.report({ change: isCompensation ? 'compensation-started' : 'step-started', entry })
    const workflow = this.#workflow
    const ids = childTrace(world.random, this.#context.trace)
    const operation = this.#operationOf(step)
    const span = tracer?.start(this.#context.trace, {
      name: `${isCompensation ? 'compensate' : 'step'} ${workflow}/${stepGroupOf(step)}`,
      kind: 'internal',
      attributes: {
        'holdfast.operation': operation,
        'holdfast.workflow.name': workflow,
        'holdfast.workflow.id': unqualifyId(this.#id),
        'holdfast.workflow.step': step,
        'holdfast.workflow.compensation': isCompensation,
      },
      ids,
      isDetached: true,
    })
    const workflowScope: WorkflowScope = { step }
    const workflowAttempt = {
      workflow,
      id: this.#id,
      cycle: this.#cycleOf(),
      step,
      isCompensation,
      isCall: kind === 'call',
    }
    const context = {
      ...this.#context,
      trace: span ?? ids,
      operation,
      workflowScope,
      workflowAttempt,
    }
    const attempt = async (refusal?: HoldfastError): Promise<T | StepOutcome> => {
      const outcome =
        refusal === undefined
          ? await work(workflowScope)
          : toErrorOutcome(refusal, { mayHaveEffect: false, hasStarted: false })
      this.#reportOutcome(entry, outcome)
      return outcome
    }
    const outcome = await runAsCaller(request, context, () =>
      runAround(runtime, this.#describe(step, attemptOf(entry)), attempt),
    )
    const attributes =
      outcome && kind === 'call' ? { 'holdfast.outcome': describeCall(outcome) } : undefined
    span?.end(outcome?.kind === 'error' ? errorTypeOf(outcome.error) : undefined, attributes)
    return { outcome, traceId: context.trace.traceId }
  }

  #reportOutcome(entry: Action['entry'], outcome: StepOutcome | undefined): void {
    const { name: step, kind } = entry
    const attempt = attemptOf(entry)
    if (outcome?.kind === 'mistake') {
      const error = invalidValue(`Step '${step}': ${outcome.message}`, { fix: MISTAKE_FIX })
      this.reportError(step, error, { attempt, isFinal: true })
    }
    if (outcome?.kind !== 'error') return
    const { error, thrown = error, errorClass } = outcome
    const isFailure = errorClass === 'failed' || errorClass === 'permanent'
    if (!isFailure && !isHoldfastError(error, 'HF_AROUND_FAILED')) return
    const hasOwnEvent = kind === 'call' || errorClass === 'permanent'
    this.reportError(step, thrown, { code: codeOf(error), attempt, hasOwnEvent })
  }

  /** Reports what a save has changed. */
  reportSaved(journal: Journal, { next, replay }: Plan): void {
    for (const notice of journal.notices) {
      this.report(notice)
      const { change, entry, detail = '', hasWaitedTooLong } = notice
      if (hasWaitedTooLong) this.#reportUnthrown(entry?.name, 'HF_HANDLER_FAILED', detail)
      if (change === 'compensating') this.#reportFailure(journal)
    }
    if (next.kind === 'again' || next.kind === 'finish') this.#countEnd(journal)
    if (next.kind === 'again') this.report({ change: 'repeated' })
    if (next.kind === 'finish') this.report(describeEnd(journal))
    // Report a parked run only when its reason changes, because workers try it again periodically.
    if (next.kind !== 'park' || next.reason === this.#options.claimed.error) return
    // Report a mistake in the function as an error too, which fails a test in the test kit. The test could
    // otherwise pass, because the mistake may not recur when a worker tries the run again.
    if (replay.problem !== undefined && replay.misfit === undefined)
      this.reportError(
        undefined,
        replay.thrown ?? invalidValue(replay.problem, { fix: MISTAKE_FIX }),
        { isFinal: true },
      )
    else if (!isRecentMisfit(next.reason)) {
      const fix = replay.misfit === undefined ? undefined : MISFIT_FIX
      const code = next.code ?? 'HF_WORKFLOW_INVALID'
      // The reason can quote the stored error of a step, whose title the new error already has.
      const detail = next.reason.replace(`${code}: ${catalog[code].title}: `, '')
      const error = new HoldfastError(code, { detail, fix })
      this.reportError(undefined, error, { hasOwnEvent: true })
    }
    this.report({ change: 'parked', detail: next.reason, code: next.code })
  }

  report({ change, entry, detail, code }: Notice): void {
    const { work, onTelemetry } = this.#options.runtime
    const cycle = this.#cycleOf()
    const { statistics, claimed } = this.#options
    if (change === 'step-failed') statistics?.count(claimed.name, 'errors')
    if (change === 'parked') statistics?.count(claimed.name, 'failed')
    onTelemetry({
      type: 'workflow',
      service: work.name,
      workflow: this.#workflow,
      id: this.#id,
      change,
      step: entry?.name,
      kind: entry?.kind === 'since' ? undefined : entry?.kind,
      target: entry?.target,
      compensation: entry?.compensation,
      isPivot: entry?.isPivot,
      cycle: cycle > 0 ? cycle : undefined,
      detail,
      code,
      ...(change === 'parked' && isRecentMisfit(detail ?? '') && { mayBeDeploying: true }),
      traceId: this.#context.trace.traceId,
    })
  }

  reportError(
    step: string | undefined,
    error: unknown,
    { attempt, ...given }: ErrorDetails & { readonly attempt?: number } = {},
  ): void {
    const { trace } = this.#context
    const work = this.#describe(step, attempt)
    const details = { code: codeOf(error), traceId: trace.traceId, work, ...given }
    reportError(this.#options.runtime, this.#operationOf(step), error, details)
  }

  #describe(step: string | undefined, attempt: number | undefined): FailedWork {
    const { tenant } = this.#context
    const id = unqualifyId(this.#id)
    return { kind: 'workflow', name: this.#workflow, id, tenant, step, attempt }
  }

  /** Reports why a run fails, unless the last attempt of a step has already reported that. */
  #reportFailure(journal: Journal): void {
    const { failure } = journal
    if (failure === undefined || !isFailureReason(failure.reason)) return
    const task = failure.step === undefined ? undefined : journal.get(failure.step)?.step
    if (task?.state === 'failed' && !task.isAssumed && task.setback?.code !== undefined) return
    const code = failure.reason === 'timeout' ? 'HF_DEADLINE_EXPIRED' : 'HF_HANDLER_FAILED'
    this.#reportUnthrown(failure.step, code, failure.message)
  }

  /** Gives `onError` a failure for which no code has thrown an error. The log has it as a change of the run. */
  #reportUnthrown(step: string | undefined, code: Code, detail: string): void {
    const fix = 'Run `holdfast workflows show` to see the steps of the run.'
    this.reportError(step, new HoldfastError(code, { detail, fix }), { hasOwnEvent: true })
  }

  /** Each cycle of a run counts as one completion. */
  #countEnd({ failure, header }: Journal): void {
    const { statistics, runtime, claimed, claimedMs } = this.#options
    if (statistics === undefined) return
    const nowMs = claimed.nowMs + runtime.world.clock.monotonicMs() - claimedMs
    const outcome = failure && (isFailureReason(failure.reason) ? 'failed' : 'rejected')
    statistics.count(
      claimed.name,
      outcome ?? 'completed',
      nowMs - (header.startedAtMs ?? claimed.enqueuedAtMs),
    )
  }

  /** The name in logs and metrics, such as `orders:checkout/reserve`. */
  #operationOf(step: string | undefined): string {
    const { operation } = this.#context
    return step === undefined ? operation : `${operation}/${stepGroupOf(step)}`
  }
}

function codeOf(error: unknown): Code {
  return isHoldfastError(error) ? error.code : 'HF_HANDLER_FAILED'
}

/** It agrees with `PHASE_SQL` in `status.ts`. */
function describeEnd({ phase }: Journal): Notice {
  if (phase.state !== 'ended') return { change: 'completed' }
  const { reason, message } = phase.failure
  const hasFailed = !phase.hasUndone && (reason === 'failed' || reason === 'refused')
  return hasFailed ? { change: 'failed', detail: message } : { change: 'compensated' }
}

function describeCall(outcome: StepOutcome): string {
  if (outcome.kind !== 'error') return outcome.kind
  return outcome.mayHaveEffect ? 'unknown' : 'failed'
}
