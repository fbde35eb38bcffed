/**
 * Runs one attempt of a step or a call, or of its compensation. They hold no transaction, and run concurrently.
 *
 * Invariants:
 *   step-attempts-are-identical: Every attempt has the same idempotency key, and a call the same JSON, in every
 *     process.
 *   step-keys-survive-a-restore: A key depends on no position and on no ID that a restore can change.
 */
import { isSameData } from '../model/serialization/same-data.ts'
import { classifyError, unwrapError } from '../queue/classify-error.ts'
import { Endings } from '../queue/endings.ts'
import { FunctionRunner } from '../queue/function-runner.ts'
import type { FunctionHost } from '../queue/kind.ts'
import { type HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { devHooks } from '../base/world/dev-hooks.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { Schema } from '../model/schema.ts'
import { validate } from '../model/serialization/validate.ts'
import type { Calls, SaveReceipts } from '../runtime/calls.ts'
import { createPrepareContext } from '../transaction/prepare-context.ts'
import type { WorkflowScope } from '../telemetry/context.ts'
import { deriveKey } from '../jobs/idempotency-key.ts'
import { encodeDeclaredResult } from './declared-result.ts'
import type { JournalSize } from './journal-size.ts'
import type { Action, StepOutcome } from './outcomes.ts'
import type { OutputWriter } from './output-writer.ts'
import type { RunProgress } from './progress.ts'
import type { CallRequest, FunctionRequest } from './requests.ts'
import { attemptOf } from './states.ts'
import { decodeResult, describeProblem, encodeResult } from './values.ts'

/** What the steps of one attempt of a run share. */
export interface StepEnvironment {
  readonly runtime: Runtime
  readonly calls: Calls
  readonly saveReceipts: SaveReceipts
  readonly workflowName: string
  readonly runId: string
  readonly output: OutputWriter
  readonly progress: RunProgress
  readonly functions: FunctionHost
  readonly journalSize: JournalSize
  /** Returns the key of a step in the current cycle (step-keys-survive-a-restore). */
  readonly keyOf: (step: string) => string
}

const READ_MS = 60_000

/** What a run has to know about the function of one step. */
export interface StepLaunch {
  /** True if its permit or its idempotency key may have expired, so that it must not be called. */
  readonly isLate: () => boolean
  readonly onCalled: () => void
  readonly onOverdue: (error: HoldfastError) => void
}

/** One attempt. Call `run` once. */
export class StepAttempt {
  readonly action: Action
  /** A call has the deadline of its edge and always follows its signal, so it uses only the runner's signal. */
  readonly runner: FunctionRunner
  readonly #environment: StepEnvironment
  readonly #launch: StepLaunch

  constructor(action: Action, environment: StepEnvironment, launch: StepLaunch) {
    this.action = action
    this.#launch = launch
    this.runner = new FunctionRunner(
      environment.runtime,
      `step '${action.entry.name}'`,
      environment.runId,
      {
        onCalled: () => environment.functions.onCalled(),
        onReturned: () => environment.functions.onReturned(),
        onOverdue: launch.onOverdue,
      },
    )
    this.#environment = environment
  }

  /** It never rejects. */
  async run(scope: WorkflowScope): Promise<StepOutcome> {
    const { request } = this.action
    try {
      if (request.kind === 'call') return await this.#call(request)
      // Any other kind is a transaction.
      return await this.#step(request as FunctionRequest, scope)
    } catch (thrown) {
      const hasStarted = request.kind === 'call' || this.runner.state !== 'new'
      return outcomeOfScope(scope) ?? toErrorOutcome(thrown, { mayHaveEffect: true, hasStarted })
    }
  }

  async #call(request: CallRequest): Promise<StepOutcome> {
    const { entry, isCompensation } = this.action
    const { calls, saveReceipts, workflowName, keyOf, journalSize } = this.#environment
    const reference = (isCompensation && request.compensate?.call) || request.operation
    const { operation } = reference
    // A declared compensation repeats the input and the key of the call that it undoes.
    const isSeparate = isCompensation && request.compensate?.input !== undefined
    const text = isSeparate ? entry.undo?.input : entry.step.input
    const json = (): unknown => (text ? JSON.parse(text) : undefined)
    const isCommand = operation.kind === 'command'
    const key = deriveKey(keyOf(entry.name), isSeparate, entry.generation)
    const takesKey = isCommand && operation.idempotencyKey === 'from-caller'
    const idempotencyKey = takesKey ? `${workflowName}/${key}` : undefined
    const step = { operation: reference, json, idempotencyKey }
    const outcome = await calls.send(this.runner.abort, step, saveReceipts)
    if ('error' in outcome) {
      const error = this.runner.interruptions.size > 0 ? this.runner.createError() : outcome.error
      return toErrorOutcome(error, {
        mayHaveEffect: isCommand && outcome.kind === 'unknown',
        hasStarted: true,
      })
    }
    if (outcome.kind === 'ok')
      return isCompensation
        ? { kind: 'ok', output: '', undone: outcome.undone }
        : toCallSuccess(operation.output, outcome.value, journalSize)
    // The data is informative. If it cannot be stored, the run must still be compensated.
    const data = toSuccess(outcome.refusal.data, journalSize)
    return {
      kind: 'refused',
      code: outcome.refusal.code,
      data: 'output' in data ? data.output : '',
    }
  }

  async #step(request: FunctionRequest, scope: WorkflowScope): Promise<StepOutcome> {
    const { entry, isCompensation, output } = this.action
    const { runtime, calls, saveReceipts, workflowName, keyOf, journalSize } = this.#environment
    const stepKey =
      entry.generation === 0 ? keyOf(entry.name) : deriveKey(keyOf(entry.name), entry.generation)
    const idempotencyKey = isCompensation ? deriveKey(stepKey, 'compensate') : stepKey
    const stream = this.#environment.output.open(entry.name)
    const endings = new Endings()
    const own = {
      ...endings.context,
      idempotencyKey,
      attempt: attemptOf(entry),
      write: stream.write,
      progress: this.#environment.progress.reportFromStep,
      ...(isCompensation && { output, stepKey }),
    }
    const keys = { scope: `workflow:${workflowName}`, id: idempotencyKey }
    const call = calls.bind(this.runner.abort, keys, saveReceipts)
    const deadline = { remainingMs: () => READ_MS }
    const context = createPrepareContext(own, call, this.runner.abort, { runtime, deadline })
    const work = (isCompensation && request.compensate) || request.work
    let value: unknown
    let hasReturned = false
    try {
      // The function was declared for this workflow's contract and database.
      const run = (): unknown => {
        this.#launch.onCalled()
        return work(context as never)
      }
      const admitted = this.#environment.functions.admit()
      if (admitted !== undefined) await admitted
      // The next plan asks for another permit, or halts the step.
      if (this.#launch.isLate()) this.runner.interrupt('handover')
      devHooks.beforeStep?.()
      value = endings.accept(await this.runner.run(run, request.timeoutMs))
      hasReturned = true
      await devHooks.afterStep?.()
    } finally {
      await stream.close(hasReturned)
    }
    const schema = isCompensation ? undefined : request.result
    const outcome =
      outcomeOfScope(scope) ??
      (schema === undefined
        ? toSuccess(isCompensation ? undefined : value, journalSize)
        : await toDeclaredSuccess(value, schema, journalSize))
    return outcome.kind === 'ok' ? { ...outcome, chunks: stream.count() } : outcome
  }
}

/** Returns the outcome of an action that has thrown. */
export function toErrorOutcome(
  thrown: unknown,
  facts: { readonly mayHaveEffect: boolean; readonly hasStarted: boolean },
): StepOutcome {
  // The function has gone on and may have succeeded, so the run must not be compensated as if it had failed.
  if (isHoldfastError(thrown, 'HF_ENDING_NOT_RETURNED'))
    return { kind: 'mistake', message: thrown.detail }
  return {
    kind: 'error',
    error: unwrapError(thrown),
    thrown,
    errorClass: classifyError(thrown),
    ...facts,
  }
}

/** Returns the abort or the mistake of a step, which counts even if its function has caught the error. */
export function outcomeOfScope({
  mistake,
  abortCode,
  isAbortFinal: isFinal = false,
}: WorkflowScope): StepOutcome | undefined {
  if (mistake !== undefined) return { kind: 'mistake', message: mistake }
  return abortCode === undefined ? undefined : { kind: 'aborted', code: abortCode, isFinal }
}

/** The effect has happened, so a result that cannot be stored must not cause a retry. */
function toSuccess(value: unknown, journalSize: JournalSize): StepOutcome {
  try {
    const output = encodeResult(value, 'its result')
    journalSize.add(output)
    return { kind: 'ok', output }
  } catch (error) {
    return toUnstorable(error)
  }
}

/** Like `toSuccess`, for a step with a `result` schema. */
async function toDeclaredSuccess(
  value: unknown,
  schema: Schema,
  journalSize: JournalSize,
): Promise<StepOutcome> {
  try {
    const output = await encodeDeclaredResult(value, schema)
    journalSize.add(output)
    return { kind: 'ok', output }
  } catch (error) {
    return toUnstorable(error)
  }
}

function toUnstorable(error: unknown): StepOutcome {
  const message =
    `${describeProblem(error)}. The step has run, ` +
    `so record that with \`holdfast workflows retry NAME ID --assume succeeded --result JSON --reason TEXT\``
  return { kind: 'mistake', message }
}

/** The output has been parsed, so a replay can parse it again only if that changes nothing. */
async function toCallSuccess(
  schema: Schema,
  value: unknown,
  journalSize: JournalSize,
): Promise<StepOutcome> {
  const outcome = toSuccess(value, journalSize)
  if (outcome.kind !== 'ok') return outcome
  const again = await validate(schema, decodeResult(outcome.output))
  const isSame = !again.issues && isSameData(again.value, decodeResult(outcome.output))
  return isSame ? outcome : { ...outcome, isTransformed: true }
}
