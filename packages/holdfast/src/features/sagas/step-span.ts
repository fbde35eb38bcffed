/**
 * The span of one attempt of a saga step or compensation.
 *
 * A saga has no span of its own, because it can outlive any process, and a span is exported only
 * when it ends. Each step is a child of the span in which the saga was started (ADR 0047).
 */
import { unqualifyId } from '../../execution/auth/index.ts'
import {
  currentContext,
  errorTypeOf,
  isSpan,
  type Span,
  type Trace,
  type Tracer,
} from '../../telemetry/index.ts'
import type { SagaAttempt } from '../../base/world/index.ts'
import type { CallOutcome } from './outcomes.ts'

interface StepAttempt extends SagaAttempt {
  readonly ids: Trace
  readonly operation: string
  readonly step: string
}

/** Starts the span of a step. */
export function startStepSpan(
  tracer: Tracer | undefined,
  parent: Trace | undefined,
  { ids, operation, saga, id, step, path, isCompensation }: StepAttempt,
): Span | undefined {
  if (tracer?.isEnabled !== true) return undefined
  return tracer.start(parent, {
    name: `${isCompensation ? 'compensate' : 'step'} ${saga}/${step}`,
    kind: 'internal',
    attributes: {
      'holdfast.operation': operation,
      'holdfast.saga.name': saga,
      'holdfast.saga.id': unqualifyId(id),
      'holdfast.saga.step': path,
      'holdfast.saga.compensation': isCompensation,
    },
    ids,
    isDetached: true,
  })
}

/** Ends the current step's span as failed. */
export function failStep(error: unknown): void {
  const span = currentContext()?.trace
  if (isSpan(span)) span.end(errorTypeOf(error))
}

/** Ends the current step's span with the outcome of its call, and returns `call` itself. */
export function endStepWithOutcome(call: Promise<CallOutcome>): Promise<CallOutcome> {
  const span = currentContext()?.trace
  if (!isSpan(span) || !span.isRecording) return call
  call.then(
    (outcome) =>
      span.end('error' in outcome ? outcome.error.code : undefined, {
        'holdfast.outcome': outcome.kind,
      }),
    (error: unknown) => span.end(errorTypeOf(error)),
  )
  return call
}
