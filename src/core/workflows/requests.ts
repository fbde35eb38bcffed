/**
 * Checks the arguments with which a workflow's function asks for a step. Nothing here runs one.
 */
import { AsyncResource } from 'node:async_hooks'
import { isDeepStrictEqual } from 'node:util'
import type { Delay } from '../base/time/delay.ts'
import type { Duration } from '../base/time/duration.ts'
import { outsideTransaction } from '../db/transaction-context.ts'
import { copyForAttempt } from '../transaction/copy-for-attempt.ts'
import { assertKnownOptions, optionMs } from '../model/options.ts'
import { canStart, type Work } from '../runtime/work.ts'
import type { CallableOperation } from '../runtime/calls.ts'
import { type Job, resolveKeyRetention } from '../model/jobs/job.ts'
import { isQuota, type QueueOptions, type Quota, resolveQueueRetry } from '../model/work-queue.ts'
import type { RetryPolicy } from '../model/retry-policy.ts'
import type { Schema } from '../model/schema.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { type OperationContext, runInContext } from '../telemetry/context.ts'
import { TRANSACTION_MS } from '../jobs/fenced-commit.ts'
import { KEY_RETENTION_MS } from '../queue/unanswered.ts'
import { workflowValues } from './values.ts'
import { quoteOwner } from '../model/worker-name.ts'

type StepFunction = (context: never) => unknown

interface Common {
  readonly name: string
  readonly retry: RetryPolicy
  /** This field and the next two are stored in the step's `Entry`. */
  readonly target?: string | undefined
  readonly isPivot?: boolean | undefined
  readonly compensation?: string | undefined
  /** True with `compensate: false`, which lets the step's effect stand if the run is compensated. */
  readonly mayStand?: boolean | undefined
  readonly input?: unknown
  /** The async context in which the function has asked for the step. */
  readonly caller?: AsyncResource
}

/** A `step` or a `transaction`. */
export interface FunctionRequest extends Common {
  readonly kind: 'step' | 'transaction'
  readonly work: StepFunction
  readonly compensate?: StepFunction | undefined
  readonly timeoutMs: number
  readonly result?: Schema | undefined
  /** Set for a pivot and a `step` with its own option. It then counts from the first start, however that has ended. */
  readonly keyRetentionMs?: number | undefined
  readonly quota?: Quota | undefined
}

/** A `call`. If `compensate` has no `input`, the compensation is the one that the callee declares. */
export interface CallRequest extends Common {
  readonly kind: 'call'
  readonly operation: CallableOperation
  readonly result?: Schema | undefined
  readonly compensate:
    | { readonly call: CallableOperation; readonly input?: StepFunction }
    | undefined
}

/** A `wait` for an event of one of the `types`, or a `sleep`, whose `types` are empty. */
export interface TimerRequest extends Common {
  readonly kind: 'sleep' | 'wait'
  readonly until: Delay
  readonly types: readonly string[]
  readonly match?: StepFunction | undefined
}

/** A `fanOut`, or a `child`, which has one item. */
export interface ChildRequest extends Common {
  readonly kind: 'child' | 'fanOut'
  readonly job: Job
  readonly workflow: Workflow | undefined
  readonly items: readonly unknown[] | StepFunction
  readonly maxFailures: number
  readonly result?: Schema | undefined
}

/** A step that the function has asked for. */
export type Request = FunctionRequest | CallRequest | TimerRequest | ChildRequest

/** True for a sleep or a wait. */
export function isTimer(request: Request): request is TimerRequest {
  return request.kind === 'sleep' || request.kind === 'wait'
}

/** The options of any step, as the function has passed them. */
export interface Options {
  readonly retry?: QueueOptions['retry']
  readonly pivot?: boolean
  readonly compensate?:
    | StepFunction
    | CallableOperation
    | NonNullable<CallRequest['compensate']>
    | false
  readonly timeout?: Duration
  readonly keyRetention?: Duration
  readonly rate?: unknown
  readonly result?: Schema
  readonly match?: StepFunction
  readonly items?: ChildRequest['items']
  readonly maxFailures?: number
}

const STEP_MS = 3_600_000

const { invalidValue } = workflowValues

/** The quotas that the steps of each workflow have named. Runs wait in one line for each name, which has one limit. */
const usedQuotas = new WeakMap<Workflow, Map<string, Quota>>()

/**
 * Runs an attempt of a step with the stores of every `AsyncLocalStorage` as they were when the function asked for the
 * step. Holdfast's own stores are replaced.
 */
export function runAsCaller<T>({ caller }: Request, context: OperationContext, work: () => T): T {
  if (caller === undefined) return runInContext(context, work)
  return caller.runInAsyncScope(() => runInContext(context, () => outsideTransaction(work)))
}

/** Builds the requests of one workflow. Each method throws an error whose `detail` says how to fix the arguments. */
export class RequestBuilder {
  readonly #work: Work
  readonly #workflow: Workflow

  constructor(work: Work, workflow: Workflow) {
    this.#work = work
    this.#workflow = workflow
  }

  function(
    kind: FunctionRequest['kind'],
    name: string,
    work: StepFunction,
    options: Options,
  ): Request {
    const { timeout, result } = options
    const compensate = options.compensate === false ? undefined : options.compensate
    const common = this.#common(name, options, [
      'retry',
      'pivot',
      'compensate',
      'timeout',
      'result',
      ...(kind === 'step' ? ['keyRetention', 'rate'] : []),
    ])
    if (typeof work !== 'function')
      throw invalidValue('its second argument must be a function, as in `() => sendMail()`')
    if (compensate !== undefined && typeof compensate !== 'function')
      throw invalidValue('`compensate` must be a function or false')
    const defaultMs = kind === 'step' ? STEP_MS : TRANSACTION_MS.default
    const timeoutMs = timeout === undefined ? defaultMs : optionMs('options', 'timeout', timeout)
    if (kind === 'transaction' && timeoutMs > TRANSACTION_MS.max)
      throw invalidValue('the `timeout` of a transaction is at most 60 seconds')
    const compensation = compensate && 'function'
    const inheritedMs = this.#workflow.job.keyRetentionMs ?? KEY_RETENTION_MS
    const keyRetentionMs =
      resolveKeyRetention('options', options) ?? (common.isPivot ? inheritedMs : undefined)
    const own = { timeoutMs, result, keyRetentionMs, quota: this.#checkQuota(options.rate) }
    return { ...common, ...own, kind, work, compensate, compensation }
  }

  call(name: string, operation: CallableOperation, input: unknown, options: Options): Request {
    const target = this.#checkOperation(operation)
    const isCommand = operation.operation.kind === 'command'
    const common = this.#common(name, options, [
      'retry',
      'result',
      ...(isCommand ? ['pivot', 'compensate'] : []),
    ])
    const { compensate: given } = options
    if (isCommand && given === undefined && common.isPivot !== true)
      throw invalidValue(`${target} is a command, so it needs \`compensate\` or \`pivot: true\``)
    if (typeof given === 'function')
      throw invalidValue('`compensate` must be an operation, `{ call, input }` or false')
    const compensate = given ? ('operation' in given ? { call: given } : given) : undefined
    const compensation = compensate && this.#checkOperation(compensate.call)
    if (compensate !== undefined) assertUndoes(compensate, operation)
    const copy = copyForAttempt(input)
    const own = { target, operation, input: copy, result: options.result }
    return { ...common, ...own, kind: 'call', compensate, compensation }
  }

  sleep(name: string, until: TimerRequest['until']): Request {
    return { ...this.#common(name, {}, []), kind: 'sleep', until, types: [], input: until }
  }

  wait(name: string, given: string | readonly string[], options: Options): Request {
    const { timeout: until, match } = options
    const common = this.#common(name, options, ['timeout', 'match'])
    const types = [given].flat()
    const unknown = types.find((each) => !Object.hasOwn(this.#workflow.events, each))
    if (unknown !== undefined)
      throw invalidValue(`'${unknown}' is not in the workflow's \`events\``)
    if (until === undefined) throw invalidValue('a wait needs a `timeout`')
    return { ...common, kind: 'wait', until, types, match, input: [types, until] }
  }

  child(name: string, child: object, input: unknown, options: Options): Request {
    assertNoPivot(options)
    assertKnownOptions('options', options, ['compensate', 'result'])
    const items = [copyForAttempt(input)]
    const { result, ...rest } = options
    const request = this.fanOut(name, child, { ...rest, items })
    if (result !== undefined && request.workflow === undefined)
      throw invalidValue('a job declares its own `result`. Move the schema there')
    return { ...request, kind: 'child', input: items, result }
  }

  fanOut(name: string, child: object, options: Options): ChildRequest {
    const { items, maxFailures = 0, compensate } = options
    assertNoPivot(options)
    const common = this.#common(name, options, ['items', 'maxFailures', 'compensate'])
    // Only `workflow` and `job` create children, and `canStart` rejects anything else.
    const workflow = 'job' in Object(child) ? (child as Workflow) : undefined
    const job = workflow?.job ?? (Object(child) as Job)
    if (!canStart(this.#work, job))
      throw invalidValue('its child is not listed in `workflows` or `jobs`')
    if (typeof items !== 'function' && !Array.isArray(items))
      throw invalidValue('`items` must be an array or a function')
    if (!(maxFailures >= 0)) throw invalidValue('`maxFailures` must be 0 or more')
    if (compensate !== undefined && compensate !== false)
      throw invalidValue('`compensate` can only be false. A child has its own compensations')
    const own = { job, workflow, items, maxFailures }
    return { ...common, ...own, kind: 'fanOut', target: job.name, compensation: 'function' }
  }

  #common(name: string, options: Options, known: readonly string[]): Common {
    workflowValues.checkIdentifier(name, 'its name')
    assertKnownOptions('options', options, known)
    const { retry, pivot, compensate } = options
    if (pivot === true && compensate)
      throw invalidValue('a pivot is never undone. Remove `compensate` or `pivot`')
    const policy = retry && resolveQueueRetry('options', retry)
    const caller = new AsyncResource('holdfast.step')
    return {
      name,
      retry: policy ?? this.#workflow.job.retry,
      isPivot: pivot || undefined,
      mayStand: compensate === false,
      caller,
    }
  }

  #checkQuota(rate: unknown): Quota | undefined {
    if (rate === undefined) return undefined
    if (!isQuota(rate)) throw invalidValue('`rate` must be a result of `quota({ name, max, per })`')
    // Each shard counts only its own starts, and nothing keeps the runs with one key on one shard.
    if (rate.maxPerKey !== undefined && this.#workflow.job.shardBy !== undefined)
      throw invalidValue(
        'a step of a sharded workflow cannot use a quota with `maxPerKey`. Make the call in a child job',
      )
    const used = usedQuotas.get(this.#workflow) ?? new Map<string, Quota>()
    if (!isDeepStrictEqual(used.get(rate.quota) ?? rate, rate))
      throw invalidValue(
        `two quotas are named '${rate.quota}', but have different limits. Give each its own name`,
      )
    usedQuotas.set(this.#workflow, used.set(rate.quota, rate))
    return rate
  }

  /** Checks that a step may call an operation, and returns the operation's name. */
  #checkOperation(reference: CallableOperation): string {
    if (this.#work.callable?.includes(reference) !== true)
      throw invalidValue(
        `it calls an operation that is not in the \`uses\` of ${quoteOwner(this.#work.name)}`,
      )
    const { target, operation } = reference
    if (operation.kind === 'command' && !operation.keyed)
      throw invalidValue(
        `${target}.${operation.name} needs an \`idempotencyKey\`, because it is retried`,
      )
    return `${target}.${operation.name}`
  }
}

function assertNoPivot({ pivot }: Options): void {
  if (pivot !== undefined)
    throw invalidValue(
      'mark the step inside a child workflow as the `pivot`. It then protects its parents too',
    )
}

function assertUndoes(
  { call, input }: NonNullable<CallRequest['compensate']>,
  { target, operation }: CallableOperation,
): void {
  const compensates = call.operation.kind === 'command' ? call.operation.compensates : undefined
  const isValid =
    input === undefined
      ? call.target === target && compensates === operation.name
      : typeof input === 'function' && call.operation.kind === 'command' && !compensates
  if (isValid) return
  throw invalidValue(
    `\`compensate\` must be the declared compensation of '${operation.name}', ` +
      'or `{ call, input }` with another command',
  )
}
