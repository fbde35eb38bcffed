/**
 * Collects a saga's steps into a tree of plain values, and checks at run time what `saga-steps.ts`
 * checks at compile time.
 */
import { type Duration, durationMs } from '../../base/time/index.ts'
import type { Event, NamedOperation } from '../contract.ts'
import type { EdgeOperation } from '../edge.ts'
import {
  assertCount,
  assertKnownOptions,
  assertPositiveInteger,
  invalidDeclaration,
} from '../options.ts'
import { resolveRetry, type RetryPolicy } from '../retry-policy.ts'
import type { SagaRetry, SignalChoice } from './saga-steps.ts'

/** A function of a step. Its context type was checked where it was declared. */
export type StepFunction = (context: never) => unknown

interface BaseStep {
  readonly name: string
  readonly phase: 'before-pivot' | 'pivot' | 'after-pivot'
  readonly if: StepFunction | undefined
  readonly retry: RetryPolicy
}

/** A call to another service. */
export interface CallStep extends BaseStep {
  readonly kind: 'call'
  readonly operation: EdgeOperation
  readonly input: StepFunction
  readonly save: StepFunction | undefined
  readonly onRefused: StepFunction | undefined
  /** `input` is absent if the callee declares the operation as the compensation of this call. */
  readonly compensation:
    | { readonly operation: EdgeOperation; readonly input: StepFunction | undefined }
    | undefined
}

/** A transaction on the service's own database. */
export interface LocalStep extends BaseStep {
  readonly kind: 'local'
  readonly run: StepFunction
  readonly compensation: StepFunction | undefined
  readonly timeoutMs: number
}

/** A function that runs as a job. */
export interface RunStep extends BaseStep {
  readonly kind: 'run'
  readonly run: StepFunction
  readonly compensation: StepFunction | undefined
  readonly attemptTimeoutMs: number
  /** The time limit of the step's own transactions. */
  readonly timeoutMs: number
}

/** Sagas or jobs that the saga starts and waits for. The `input` of a `fanOut` returns a page. */
export interface ChildStep extends BaseStep {
  readonly kind: 'child' | 'fanOut'
  readonly child: { readonly name: string }
  readonly input: StepFunction
  readonly save: StepFunction | undefined
  readonly concurrency: number
  readonly maxFailures: number
  /** True if the children that have completed are compensated with the saga. */
  readonly isCompensated: boolean
  /** The time limit of the step's own transactions. */
  readonly timeoutMs: number
}

/** True if a step gives its work to jobs or to other sagas. */
export function isDelegating(step: SagaStep): step is RunStep | ChildStep {
  return step.kind === 'run' || step.kind === 'child' || step.kind === 'fanOut'
}

/** A timer. `until` is a duration in milliseconds, or a function of the state. */
export interface SleepStep extends BaseStep {
  readonly kind: 'sleep'
  readonly until: number | StepFunction
}

/** An event that a saga waits for. */
export interface Signal {
  readonly event: NamedOperation<Event>
  readonly id: (event: never) => unknown
  readonly tenant: ((event: never) => unknown) | undefined
  readonly shardBy?: StepFunction
  readonly save: StepFunction | undefined
}

/** A wait for the first of one or more events. */
export interface WaitStep extends BaseStep {
  readonly kind: 'wait'
  readonly signals: readonly Signal[]
  readonly timeoutMs: number
  readonly onTimeout: StepFunction | undefined
}

/** Branches that run concurrently. A `group` has exactly one. */
export interface BranchStep extends BaseStep {
  readonly kind: 'parallel' | 'group'
  readonly branches: readonly (readonly SagaStep[])[]
}

/** A bounded loop. `control` returns the items of `each`, or the exit condition of `repeat`. */
export interface LoopStep extends BaseStep {
  readonly kind: 'each' | 'repeat'
  readonly control: StepFunction
  readonly max: number
  readonly steps: readonly SagaStep[]
}

/** A declared step of a saga. */
export type SagaStep =
  | CallStep
  | LocalStep
  | RunStep
  | ChildStep
  | SleepStep
  | WaitStep
  | BranchStep
  | LoopStep

/** Returns the steps directly inside a step. */
export function childrenOf(step: SagaStep): readonly SagaStep[] {
  if ('branches' in step) return step.branches.flat()
  return 'steps' in step ? step.steps : []
}

/** Returns the steps and all the steps inside them, in the order of their declaration. */
export function flattenSteps(steps: readonly SagaStep[]): readonly SagaStep[] {
  return steps.flatMap((step) => [step, ...flattenSteps(childrenOf(step))])
}

/** The default time limit of a saga's local transactions. */
export const LOCAL_TIMEOUT_MS_DEFAULT = 5_000
const LOCAL_TIMEOUT_MS_MAX = 60_000
const BRANCHES_MAX = 16
const CHILDREN_MAX = 1_000

/** What each child adds to the time limit of its step's transactions. */
const MS_PER_CHILD = 20

/** The defaults of `SagaRetry`. */
export const RETRY_DEFAULT: RetryPolicy = {
  maxAttempts: Infinity,
  maxDelayMs: 300_000,
  maxDurationMs: 7 * 86_400_000,
}

/** The options of all kinds of steps. Each kind accepts a subset. */
interface Options {
  readonly if?: StepFunction
  readonly retry?: SagaRetry
  readonly input?: StepFunction
  readonly save?: StepFunction
  readonly onRefused?: StepFunction
  readonly compensate?:
    | StepFunction
    | EdgeOperation
    | { readonly call: EdgeOperation; readonly input?: StepFunction }
  readonly timeout?: Duration
  readonly onTimeout?: StepFunction
  readonly id?: StepFunction
  readonly tenant?: StepFunction
  readonly shardBy?: StepFunction
  readonly items?: StepFunction
  readonly until?: StepFunction
  readonly max?: number
}

interface ChildOptions extends Omit<Options, 'compensate'> {
  readonly compensate?: boolean
  readonly concurrency?: number
  readonly maxFailures?: number
}

type Block = (builder: StepBuilder) => unknown

const WAIT_OPTIONS = ['if', 'timeout', 'onTimeout']

/** The run-time implementation of `StepsWithPivot`. */
export class StepBuilder {
  readonly steps: SagaStep[] = []
  readonly #saga: string
  readonly #retry: RetryPolicy
  readonly #isNested: boolean
  #phase: BaseStep['phase']

  constructor(saga: string, retry: RetryPolicy, parentPhase?: BaseStep['phase']) {
    this.#saga = saga
    this.#retry = retry
    this.#isNested = parentPhase !== undefined
    this.#phase = parentPhase ?? 'before-pivot'
  }

  call(name: string, operation: EdgeOperation, options: Options): this {
    const valid = ['input', 'save', 'retry']
    if (this.#phase !== 'pivot') valid.push('if', 'onRefused', 'compensate')
    const base = this.#base(name, options, valid)
    const where = this.#where(name)
    assertRepeatable(where, operation)
    const needsCompensation =
      this.#phase === 'before-pivot' && operation.operation.kind === 'command'
    if (!needsCompensation) assertNoCompensation(where, options)
    return this.#add({
      ...base,
      kind: 'call',
      operation,
      input: requireFunction(where, 'input', options.input),
      save: options.save,
      onRefused: options.onRefused,
      compensation: needsCompensation ? toCompensation(where, operation, options) : undefined,
    })
  }

  local(name: string, handler: StepFunction, options: Options = {}): this {
    const step = this.#withHandler(name, handler, options)
    const { timeout } = options
    const timeoutMs = timeout === undefined ? LOCAL_TIMEOUT_MS_DEFAULT : durationMs(timeout)
    if (timeoutMs > LOCAL_TIMEOUT_MS_MAX)
      throw invalidDeclaration(this.#where(name), `the timeout '${timeout}' exceeds 60 seconds`)
    return this.#add({ ...step, kind: 'local', timeoutMs })
  }

  pivot(name: string, operation: EdgeOperation, options: Options): this {
    return this.#asPivot(name, () => this.call(name, operation, options))
  }

  localPivot(name: string, handler: StepFunction, options?: Options): this {
    return this.#asPivot(name, () => this.local(name, handler, options))
  }

  run(name: string, handler: StepFunction, options: Options = {}): this {
    const step = this.#withHandler(name, handler, options)
    const attemptTimeoutMs = durationMs(options.timeout ?? '1h')
    return this.#add({
      ...step,
      kind: 'run',
      attemptTimeoutMs,
      timeoutMs: LOCAL_TIMEOUT_MS_DEFAULT,
    })
  }

  runPivot(name: string, handler: StepFunction, options?: Options): this {
    return this.#asPivot(name, () => this.run(name, handler, options))
  }

  child(name: string, child: ChildStep['child'], options: ChildOptions): this {
    return this.#children('child', name, child, options)
  }

  fanOut(name: string, child: ChildStep['child'], options: ChildOptions): this {
    return this.#children('fanOut', name, child, options)
  }

  sleep(name: string, until: Duration | StepFunction, options: Options = {}): this {
    return this.#add({
      ...this.#base(name, options, ['if']),
      kind: 'sleep',
      until: typeof until === 'function' ? until : durationMs(until),
    })
  }

  waitFor(name: string, event: NamedOperation<Event>, options: Options): this {
    assertKnownOptions(this.#where(name), options, [
      'id',
      'tenant',
      'save',
      'shardBy',
      ...WAIT_OPTIONS,
    ])
    const { id, tenant, save, shardBy, ...wait } = options
    return this.waitForAny(name, () => [{ event, options: { id, tenant, save, shardBy } }], wait)
  }

  waitForAny(
    name: string,
    events: (on: (event: NamedOperation<Event>, options: object) => SignalChoice) => SignalChoice[],
    options: Options,
  ): this {
    const base = this.#base(name, options, WAIT_OPTIONS)
    const where = this.#where(name)
    const { timeout, onTimeout } = options
    if (timeout === undefined) throw invalidDeclaration(where, 'a wait needs a `timeout`')
    if (this.#phase === 'after-pivot' && onTimeout === undefined)
      throw invalidDeclaration(where, 'a wait after the pivot needs `onTimeout`')
    const signals = events((event, each) => ({ event, options: each })).map((choice) =>
      toSignal(where, choice),
    )
    if (signals.length === 0 || new Set(signals.map(({ event }) => event)).size < signals.length)
      throw invalidDeclaration(where, 'list at least one event, and each event only once')
    return this.#add({ ...base, kind: 'wait', signals, timeoutMs: durationMs(timeout), onTimeout })
  }

  parallel(name: string, blocks: readonly Block[], options: Options = {}): this {
    const base = this.#base(name, options, ['if'])
    if (!(blocks.length >= 2 && blocks.length <= BRANCHES_MAX))
      throw invalidDeclaration(this.#where(name), `pass an array of 2 to ${BRANCHES_MAX} branches`)
    const branches = blocks.map((block) => this.#nested(name, block))
    return this.#add({ ...base, kind: 'parallel', branches })
  }

  group(name: string, options: Options, block: Block): this {
    const base = this.#base(name, options, ['if'])
    return this.#add({ ...base, kind: 'group', branches: [this.#nested(name, block)] })
  }

  each(name: string, options: Options, block: Block): this {
    return this.#loop('each', name, options, block)
  }

  repeat(name: string, options: Options, block: Block): this {
    return this.#loop('repeat', name, options, block)
  }

  #loop(kind: LoopStep['kind'], name: string, options: Options, block: Block): this {
    const option = kind === 'each' ? 'items' : 'until'
    const base = this.#base(name, options, ['if', option, 'max'])
    const { max = Number.NaN } = options
    assertPositiveInteger(this.#where(name), 'max', max)
    const control = requireFunction(this.#where(name), option, options[option])
    return this.#add({ ...base, kind, control, max, steps: this.#nested(name, block) })
  }

  #withHandler(
    name: string,
    handler: StepFunction,
    options: Options,
  ): Omit<LocalStep, 'kind' | 'timeoutMs'> {
    const valid = ['timeout', 'retry']
    if (this.#phase !== 'pivot') valid.push('if', 'compensate')
    const base = this.#base(name, options, valid)
    const where = this.#where(name)
    const { compensate } = options
    if (this.#phase !== 'before-pivot') assertNoCompensation(where, options)
    return {
      ...base,
      run: requireFunction(where, 'the handler', handler),
      compensation:
        compensate === undefined ? undefined : requireFunction(where, 'compensate', compensate),
    }
  }

  #children(
    kind: ChildStep['kind'],
    name: string,
    child: ChildStep['child'],
    options: ChildOptions,
  ): this {
    const where = this.#where(name)
    if (!('retentionMs' in Object(child))) throw invalidDeclaration(where, 'pass a saga or a job')
    const own =
      kind === 'child' ? (['input'] as const) : (['items', 'concurrency', 'maxFailures'] as const)
    const base = this.#base(name, options, [...own, 'if', 'save', 'compensate'])
    const {
      concurrency = kind === 'child' ? 1 : Number.NaN,
      maxFailures = 0,
      compensate,
      save,
    } = options
    assertCount(where, 'concurrency', concurrency, CHILDREN_MAX)
    if (maxFailures !== 0 && maxFailures !== Infinity)
      assertPositiveInteger(where, 'maxFailures', maxFailures)
    if (compensate)
      throw invalidDeclaration(
        where,
        'compensate can only be false. A child saga has its own compensations',
      )
    return this.#add({
      ...base,
      kind,
      child,
      input: requireFunction(where, own[0], options[own[0]]),
      save,
      concurrency,
      maxFailures,
      isCompensated: 'steps' in child && this.#phase === 'before-pivot' && compensate === undefined,
      timeoutMs: LOCAL_TIMEOUT_MS_DEFAULT + MS_PER_CHILD * concurrency,
    })
  }

  #asPivot(name: string, add: () => void): this {
    if (this.#isNested || this.#phase !== 'before-pivot')
      throw invalidDeclaration(this.#where(name), 'a saga has at most one pivot, at its top level')
    this.#phase = 'pivot'
    add()
    this.#phase = 'after-pivot'
    return this
  }

  #nested(name: string, block: Block): readonly SagaStep[] {
    const builder = new StepBuilder(this.#saga, this.#retry, this.#phase)
    const countBefore = this.steps.length
    block(builder)
    if (builder.steps.length > 0 && this.steps.length === countBefore) return builder.steps
    throw invalidDeclaration(
      this.#where(name),
      'add the nested steps to the builder that their function receives',
    )
  }

  #base(name: string, options: Pick<Options, 'if' | 'retry'>, valid: readonly string[]): BaseStep {
    assertKnownOptions(this.#where(name), options, valid)
    const retry = resolveRetry(this.#where(name), this.#retry, options.retry)
    if (this.#phase === 'after-pivot' && options.retry?.maxAttempts !== undefined)
      throw invalidDeclaration(
        this.#where(name),
        'retry.maxAttempts does not apply after the pivot, where a step is retried until it succeeds. Use retry.maxDuration',
      )
    if (options.if !== undefined) requireFunction(this.#where(name), 'if', options.if)
    return { name, phase: this.#phase, if: options.if, retry }
  }

  #add(step: SagaStep): this {
    this.steps.push(step)
    return this
  }

  #where(name: string): string {
    return `saga '${this.#saga}', step '${name}'`
  }
}

function requireFunction(where: string, name: string, value: unknown): StepFunction {
  // The compiler has checked the function's parameters.
  if (typeof value === 'function') return value as StepFunction
  throw invalidDeclaration(where, `${name} must be a function`)
}

function assertRepeatable(where: string, reference: EdgeOperation): void {
  if (!('policy' in Object(reference)))
    throw invalidDeclaration(where, 'pass an operation of an edge, such as `pay.authorize`')
  const { target, operation, policy } = reference
  if (operation.kind === 'query') return
  const name = `'${target}.${operation.name}'`
  if (!operation.keyed)
    throw invalidDeclaration(where, `${name} needs an idempotencyKey, because a saga retries it`)
  if (policy.fallback !== undefined)
    throw invalidDeclaration(where, `${name} has a fallback, which would hide a failed call`)
}

function assertNoCompensation(where: string, { compensate }: Options): void {
  if (compensate === undefined) return
  throw invalidDeclaration(where, 'queries and steps after the pivot are never compensated')
}

function toCompensation(
  where: string,
  { target, operation }: EdgeOperation,
  { compensate }: Options,
): CallStep['compensation'] {
  if (compensate === undefined || typeof compensate === 'function')
    throw invalidDeclaration(where, 'set `compensate` to an operation, or make this step the pivot')
  const undo = 'call' in compensate ? compensate.call : compensate
  assertRepeatable(where, undo)
  if (undo.operation.kind === 'query')
    throw invalidDeclaration(where, 'a compensation must be a command')
  if ('call' in compensate) {
    assertKnownOptions(`${where}: compensate`, compensate, ['call', 'input'])
    if (undo.operation.compensates !== undefined)
      throw invalidDeclaration(where, `pass '${undo.operation.name}' itself as \`compensate\``)
    return { operation: undo, input: requireFunction(where, 'compensate.input', compensate.input) }
  }
  if (undo.target === target && undo.operation.compensates === operation.name)
    return { operation: undo, input: undefined }
  throw invalidDeclaration(
    where,
    `'${undo.target}.${undo.operation.name}' is not declared as compensation('${operation.name}') in the contract '${target}'. Declare it so, or use \`compensate: { call, input }\``,
  )
}

function toSignal(where: string, choice: SignalChoice): Signal {
  const { event } = choice
  const options: Options = choice.options
  assertKnownOptions(where, options, ['id', 'tenant', 'save', 'shardBy'])
  if (Reflect.get(Object(event), 'kind') !== 'event')
    throw invalidDeclaration(where, 'pass an event of a contract, such as `risk.cleared`')
  const tenant =
    options.tenant === undefined ? undefined : requireFunction(where, 'tenant', options.tenant)
  return {
    event,
    id: requireFunction(where, 'id', options.id),
    tenant,
    save: options.save,
    ...(options.shardBy === undefined
      ? {}
      : { shardBy: requireFunction(where, 'shardBy', options.shardBy) }),
  }
}
