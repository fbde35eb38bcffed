/**
 * Runs one attempt of a step or a call, or of its compensation. They hold no transaction, and run concurrently.
 *
 * Invariants:
 *   A1. Every attempt has the same idempotency key, and a call the same JSON, in every process.
 *   A2. A key depends on no position and on no ID that a restore can change.
 */
import { isDeepStrictEqual } from 'node:util'
import { HoldfastError } from '../../base/errors/index.ts'
import { devHooks } from '../../base/world/index.ts'
import { findDatabaseError } from '../../db/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { Schema } from '../../model/index.ts'
import { toSchemaInput, validate } from '../../model/serialization/index.ts'
import { unwrapOverride } from '../../policy/index.ts'
import {
  type CallFactory,
  createPrepareContext,
  HeldCalls,
  isTurnedAway,
  withInternalOptions,
} from '../../rpc/index.ts'
import type { WorkflowScope } from '../../telemetry/index.ts'
import { deriveKey, HANDOVER_MS, isFenced, ObservedSignal } from '../jobs/index.ts'
import type { Action, StepOutcome } from './outcomes.ts'
import type { OutputWriter } from './output-writer.ts'
import type { CallRequest, FunctionRequest } from './requests.ts'
import { decodeResult, describeProblem, encodeResult } from './values.ts'

/** What the steps of one attempt of a run share. */
export interface StepEnvironment {
  readonly serviceContext: ServiceContext
  readonly calls: Pick<CallFactory, 'bind'>
  readonly workflowName: string
  readonly output: OutputWriter
  /** Returns the key of a step in the current cycle (A2). */
  readonly keyOf: (step: string) => string
}

/** Why a step has to stop. */
export type StopReason = 'failed' | 'timeout' | 'handover' | 'lost'

/** How long the function then has to return. A run that has failed compensates only after it, so it waits for the timeout. */
const STOPS = {
  failed: { detail: 'belongs to a run that is being compensated', graceMs: undefined },
  timeout: { detail: 'did not finish within its `timeout`', graceMs: 30_000 },
  handover: { detail: 'is being handed over to another worker', graceMs: HANDOVER_MS },
  lost: { detail: 'has lost its lease or its database, or was abandoned', graceMs: 30_000 },
} as const

const READ_MS = 60_000

/** One attempt. Call `run` once. */
export class StepAttempt {
  readonly action: Action
  /** True if the function has ignored its signal, and may still be running. */
  isAbandoned = false
  readonly #environment: StepEnvironment
  readonly #timed = new ObservedSignal({ reason: () => this.#stopError() }, undefined)
  readonly #stops = new Set<StopReason>()
  readonly #abandoned = Promise.withResolvers<void>()
  readonly #cancelTimers: (() => void)[] = []
  #isOver = false

  constructor(action: Action, environment: StepEnvironment) {
    this.action = action
    this.#environment = environment
  }

  /** True if the function can notice an abort. */
  get canStop(): boolean {
    return this.#timed.isObserved
  }

  stop(reason: StopReason): void {
    if (this.#isOver || this.#stops.has(reason)) return
    this.#stops.add(reason)
    const { graceMs } = STOPS[reason]
    if (graceMs !== undefined) this.#after(graceMs, this.#abandoned.resolve)
    this.#timed.onTime()
  }

  /** It never rejects. */
  async run(scope: WorkflowScope): Promise<StepOutcome> {
    const { request } = this.action
    try {
      if (request.kind === 'call') return await this.#call(request)
      // Any other kind is a transaction.
      return await this.#step(request as FunctionRequest, scope)
    } catch (thrown) {
      return outcomeOfScope(scope) ?? this.#toError(thrown, true)
    } finally {
      this.#isOver = true
      for (const cancel of this.#cancelTimers) cancel()
    }
  }

  async #call(request: CallRequest): Promise<StepOutcome> {
    const { entry, isCompensation } = this.action
    const { calls, workflowName, keyOf } = this.#environment
    const reference = (isCompensation && request.compensate?.call) || request.operation
    const { operation } = reference
    // A declared compensation repeats the input and the key of the call that it undoes.
    const isSeparate = isCompensation && request.compensate?.input !== undefined
    const text = isSeparate ? entry.compensating?.input : entry.input
    const json = (): unknown => (text ? JSON.parse(text) : undefined)
    const isCommand = operation.kind === 'command'
    const key = deriveKey(keyOf(entry.name), isSeparate, entry.generation ?? 0)
    const takesKey = isCommand && operation.idempotencyKey === 'from-caller'
    // The callee compares the JSON with that of the first attempt, which may predate this schema.
    const options = withInternalOptions(
      takesKey ? { idempotencyKey: `${workflowName}/${key}` } : {},
      {
        isKeyGenerated: true,
        stored: { json: json() },
      },
    )
    const outcome: CallOutcome = await calls
      .bind(this.#timed)
      .outcome(reference, toSchemaInput(operation.input, json()), options)
    if ('error' in outcome)
      return this.#toError(outcome.error, isCommand && outcome.kind === 'unknown')
    if (outcome.kind === 'ok')
      return isCompensation
        ? { kind: 'ok', output: '', undone: outcome.undone }
        : toCallSuccess(operation.output, outcome.value)
    // The data is informative. If it cannot be stored, the run must still be compensated.
    const data = toSuccess(outcome.refusal.data)
    return {
      kind: 'refused',
      code: outcome.refusal.code,
      data: 'output' in data ? data.output : '',
    }
  }

  async #step(request: FunctionRequest, scope: WorkflowScope): Promise<StepOutcome> {
    const { entry, isCompensation, output } = this.action
    const { serviceContext, calls, workflowName, keyOf } = this.#environment
    const stepKey = keyOf(entry.name)
    const idempotencyKey = isCompensation ? deriveKey(stepKey, 'compensate') : stepKey
    const stream = this.#environment.output.open(entry.name)
    const own = {
      idempotencyKey,
      attempt: (entry.setback?.failures ?? 0) + 1,
      write: stream.write,
      ...(isCompensation && { output, stepKey }),
    }
    const keys = { scope: `workflow:${workflowName}`, id: idempotencyKey }
    const call = calls.bind(this.#timed, undefined, keys, new HeldCalls())
    const deadline = { remainingMs: () => READ_MS }
    const context = createPrepareContext(own, call, this.#timed, { serviceContext, deadline })
    const work = (isCompensation && request.compensate) || request.work
    this.#after(request.timeoutMs, () => this.stop('timeout'))
    let value: unknown
    try {
      // The function was declared for this workflow's contract and database.
      value = await Promise.race([
        work(context as never),
        this.#abandoned.promise.then(() => (this.isAbandoned = true)),
      ])
      await devHooks.afterStep?.()
    } finally {
      this.#isOver = true
      for (const cancel of this.#cancelTimers) cancel()
      await stream.close()
    }
    // A function that returns after an abort may have stopped early. Its result then serves only its compensation.
    const mayBeUnfinished = this.canStop && this.#stops.size > 0 && !this.#stops.has('failed')
    if (this.isAbandoned || mayBeUnfinished) throw this.#stopError()
    const outcome = outcomeOfScope(scope) ?? toSuccess(isCompensation ? undefined : value)
    return outcome.kind === 'ok' ? { ...outcome, chunks: stream.count() } : outcome
  }

  #toError(thrown: unknown, mayHaveEffect: boolean): StepOutcome {
    const [reason] = this.#stops
    const error = reason === undefined ? unwrapOverride(thrown) : this.#stopError()
    const isFailure =
      reason === undefined
        ? !isTurnedAway(findDatabaseError(error) ?? error) && !isFenced(error)
        : reason === 'timeout'
    return { kind: 'error', error, isFailure, mayHaveEffect, isHandover: reason === 'handover' }
  }

  #after(ms: number, callback: () => void): void {
    this.#cancelTimers.push(this.#environment.serviceContext.world.timers.after(ms, callback))
  }

  #stopError(): HoldfastError {
    const [reason = 'lost'] = this.#stops
    const suffix = this.isAbandoned
      ? ', but its function has ignored `signal` and is still running'
      : ''
    const detail = `step '${this.action.entry.name}' ${STOPS[reason].detail}${suffix}`
    return new HoldfastError(
      reason === 'timeout' ? 'HF_WORKFLOW_STEP_TIMEOUT' : 'HF_JOB_INTERRUPTED',
      { detail },
    )
  }
}

/** The outcome of a call, without the types of its operation. */
type CallOutcome =
  | { readonly kind: 'ok'; readonly value: unknown; readonly undone?: boolean }
  | {
      readonly kind: 'refused'
      readonly refusal: { readonly code: string; readonly data: unknown }
    }
  | { readonly kind: 'failed' | 'unknown'; readonly error: HoldfastError }

/** Returns the abort or the mistake of a step, which counts even if its function has caught the error. */
export function outcomeOfScope({ mistake, abortCode }: WorkflowScope): StepOutcome | undefined {
  if (mistake !== undefined) return { kind: 'mistake', message: mistake }
  return abortCode === undefined ? undefined : { kind: 'aborted', code: abortCode }
}

/** The effect has happened, so a result that cannot be stored must not cause a retry. */
function toSuccess(value: unknown): StepOutcome {
  try {
    return { kind: 'ok', output: encodeResult(value, 'its result') }
  } catch (error) {
    const message = `${describeProblem(error)}. The step has run, so record that with \`holdfast workflows retry --assume succeeded\``
    return { kind: 'mistake', message }
  }
}

/** The output has been parsed, so a replay can parse it again only if that changes nothing. */
async function toCallSuccess(schema: Schema, value: unknown): Promise<StepOutcome> {
  const outcome = toSuccess(value)
  if (outcome.kind !== 'ok') return outcome
  const again = await validate(schema, decodeResult(outcome.output))
  const isSame = !again.issues && isDeepStrictEqual(again.value, decodeResult(outcome.output))
  return isSame ? outcome : { ...outcome, isTransformed: true }
}
