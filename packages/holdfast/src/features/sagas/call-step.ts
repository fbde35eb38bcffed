/**
 * Sends the calls of a saga, and keeps them until their outcomes are recorded.
 *
 * Invariants:
 *   A1. Every attempt of a call has the same idempotency key and JSON, in every process.
 */
import { createHash } from 'node:crypto'
import { Wakeup } from '../../base/async/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import type { Timers } from '../../base/world/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { Call, CallStep, EdgeOperation } from '../../model/index.ts'
import { toSchemaInput } from '../../model/serialization/index.ts'
import { withInternalOptions } from '../../rpc/index.ts'
import type { CallOutcome } from './outcomes.ts'
import type { Action } from './planner.ts'
import type { Progress } from './progress.ts'
import { endStepWithOutcome } from './step-span.ts'
import type { ClaimedSaga } from './store.ts'
import { describeError } from './values.ts'

interface Sender {
  readonly serviceContext: ServiceContext
  readonly call: Call
  readonly signal?: AbortSignal
}

/** Sends one attempt of a call or of its compensation. */
export async function sendCall(
  { step, path, isCompensation }: Action<CallStep>,
  progress: Progress,
  { name, id, startedAtMs, context }: ClaimedSaga,
  { serviceContext: { service }, call, signal }: Sender,
): Promise<CallOutcome> {
  const record = progress.steps.find((each) => each.path === path)
  const { operation, compensation } = step
  const reference = (isCompensation && compensation?.operation) || operation
  // A declared compensation repeats the input and the key of the call that it undoes.
  const isSeparate = isCompensation && compensation?.input !== undefined
  const stored = isSeparate ? record?.compensationInput : record?.input
  const input = toSchemaInput(reference.operation.input, structuredClone(stored?.json))
  // The start time distinguishes a saga from an earlier one whose ID is no longer retained.
  const start = context.parentKey ?? startedAtMs
  const identity = [service.name, id, start, path, isSeparate, record?.generation ?? 0]
  const hash = createHash('sha256').update(JSON.stringify(identity)).digest('hex').slice(0, 32)
  const key = takesKey(reference) ? { idempotencyKey: `${name}/${step.name}/${hash}` } : {}
  // The callee compares the JSON with that of the first attempt, which may predate this schema.
  const options = withInternalOptions(key, { isKeyGenerated: true, stored })
  const outcome: CallOutcome = await endStepWithOutcome(call.outcome(reference, input, options))
  return 'error' in outcome && signal?.aborted === true ? { ...outcome, isAborted: true } : outcome
}

function takesKey({ operation }: EdgeOperation): boolean {
  return operation.kind === 'command' && operation.idempotencyKey === 'from-caller'
}

interface PendingCall {
  readonly action: Action<CallStep>
  readonly isFromTurn: boolean
  readonly done: Promise<void>
  outcome?: CallOutcome
}

/** The calls of one run that are in flight, or whose outcomes have not been taken yet. */
export class PendingCalls {
  readonly #timers: Timers
  readonly #wakeup = new Wakeup()
  #calls: readonly PendingCall[] = []

  constructor(timers: Timers) {
    this.#timers = timers
  }

  get size(): number {
    return this.#calls.length
  }

  /** True if a call that was sent before the saga's turn ended is still in flight. */
  get isAnyFromTurn(): boolean {
    return this.#calls.some(({ isFromTurn, outcome }) => isFromTurn && outcome === undefined)
  }

  add(action: Action<CallStep>, sent: Promise<CallOutcome>, isFromTurn: boolean): void {
    const end = (outcome: CallOutcome): void => {
      call.outcome = outcome
      this.#wakeup.signal()
    }
    const done = sent.then(end, (cause: unknown) => {
      const error = new HoldfastError('HF_HANDLER_FAILED', { detail: describeError(cause), cause })
      end({ kind: 'unknown', error })
    })
    const call: PendingCall = { action, isFromTurn, done }
    this.#calls = [...this.#calls, call]
  }

  /** Waits for at most `ms`, and returns true if a call has ended. */
  async waitForEnd(ms: number): Promise<boolean> {
    const hasEnded = (): boolean => this.#calls.some(({ outcome }) => outcome !== undefined)
    if (!hasEnded()) await this.#wakeup.wait(this.#timers, ms)
    return hasEnded()
  }

  /** Removes and returns the calls that have ended, in the order in which they were sent. */
  takeEnded(): readonly { readonly action: Action<CallStep>; readonly outcome: CallOutcome }[] {
    const ended = this.#calls.flatMap(({ action, outcome }) => (outcome ? { action, outcome } : []))
    this.#calls = this.#calls.filter(({ outcome }) => outcome === undefined)
    return ended
  }

  /** Resolves when no call is in flight. */
  async settled(): Promise<void> {
    await Promise.all(this.#calls.map(({ done }) => done))
  }
}
