/**
 * The function of every generated workflow. It executes the statements in its input, and reports what it receives.
 */
import assert from 'node:assert/strict'
import { type HandlerExecutor, StepFailed, type WorkflowSteps } from 'holdfast'
import type { WorkflowReference } from '../../../../src/core/model/workflows/workflow-client.ts'
import { type EffectSite, type payments, startEffect } from './effects.ts'
import type { Seen } from './ledger.ts'
import {
  type Block,
  type Change,
  type Children,
  type Combinator,
  type EventType,
  isJobKind,
  keepsChildren,
  nameStatements,
  type Run,
  type Statement,
} from './program.ts'

/** `seen` comes from earlier cycles. Each parse of the schema gives `nonce` another default. */
export interface Input {
  readonly id: string
  /** A `Run` as JSON text, which a replay copies and compares much faster than a tree. */
  readonly run: string
  readonly cycle: number
  readonly seen: Seen
  readonly nonce?: number | undefined
}

type Steps = WorkflowSteps<
  typeof payments,
  HandlerExecutor,
  Input,
  Record<EventType, { number: number; nonce?: number | undefined }>
>

/** What one release of the application consists of. */
export interface Application extends Pick<EffectSite, 'bank' | 'jobs'> {
  readonly release: number
  readonly workflowOf: (run: Run) => WorkflowReference<Input, Seen>
}

/** What surrounds a statement. */
interface Scope {
  readonly hasLost: () => boolean
  /** Notes that the helper has received an effect which is irreversible or could be undone. */
  readonly onEffect?: () => void
  readonly mayCatch: boolean
}

function describeValue(value: unknown): string {
  const { receipt, type, payload, completed, failed, self } = Object(value)
  if (payload !== undefined) return `ok ${type}:${payload.number} ${payload.nonce}`
  return `ok ${completed === undefined ? (receipt ?? self ?? '') : `${completed}/${failed}`}`.trim()
}

/** Returns the errors of the steps in an error. */
function unwrap(error: unknown): { step?: string; code?: string }[] {
  if (error instanceof AggregateError) return error.errors.flatMap(unwrap)
  return error instanceof Wrapped ? unwrap(error.cause) : [Object(error)]
}

class Wrapped extends Error {}

/** One execution of the function. */
export class Interpreter {
  readonly #w: Steps
  readonly #input: Input
  readonly #application: Application
  readonly #seen: Record<string, string>
  readonly #run: string
  readonly #cycles: Run['cycles']
  readonly #nameOf: (statement: Statement) => string
  readonly #stepsOfErrors = new Map<unknown, string>()
  #isOver = false

  constructor(w: Steps, input: Input, application: Application) {
    this.#w = w
    this.#input = input
    this.#application = application
    this.#run = `${w.principal?.tenant}/${w.id}`
    this.#seen = { ...input.seen, [this.#pathOf('input')]: `ok ${input.nonce}` }
    this.#cycles = JSON.parse(input.run).cycles
    this.#nameOf = nameStatements(this.#cycles[input.cycle] ?? [])
  }

  async execute(): Promise<Seen> {
    const { id, run, cycle } = this.#input
    this.#application.bank.note('reached', `${this.#run}/${cycle}`, '')
    await this.#block(this.#cycles[cycle] ?? [], { hasLost: () => false, mayCatch: false })
    this.#isOver = true
    const seen = { ...this.#seen }
    if (cycle + 1 < this.#cycles.length) return this.#w.again({ id, run, cycle: cycle + 1, seen })
    return { ...seen, self: this.#run }
  }

  #pathOf(name: string): string {
    return `${this.#run}/${this.#input.cycle}/${name}`
  }

  #receive(name: string, value: string): void {
    if (!this.#isOver) this.#seen[this.#pathOf(name)] = value
    this.#application.bank.note('received', this.#pathOf(name), value)
  }

  #noteCorrection(name: string, result: unknown): void {
    if (Object(result).padding === 'corrected')
      this.#application.bank.note('received', this.#pathOf(name), 'ok corrected')
  }

  #catch(error: unknown): void {
    for (const each of unwrap(error)) {
      const step = each.step ?? this.#stepsOfErrors.get(each)
      if (step !== undefined) this.#receive(step, `caught ${each.code}`)
      this.#noteDenial(each)
    }
  }

  #noteDenial(error: unknown): void {
    if (error instanceof StepFailed && !error.isOutcomeUnknown)
      this.#application.bank.note('denied', this.#pathOf(error.step), '')
  }

  async #block(block: Block, scope: Scope): Promise<void> {
    for (const each of block) await this.#await(each, this.#start(each, scope), scope)
  }

  async #await(statement: Statement, promise: Promise<unknown>, scope: Scope): Promise<void> {
    const name = this.#nameOf(statement)
    try {
      const result = await promise
      const value = describeValue(result)
      if (isLastingEffect(statement)) scope.onEffect?.()
      this.#noteCorrection(name, result)
      if (isStep(statement))
        this.#receive(
          name,
          statement.kind === 'wait' && scope.hasLost() ? `${value} (lost)` : value,
        )
    } catch (error) {
      if (isStep(statement)) {
        this.#stepsOfErrors.set(error, name)
        this.#application.bank.note('received', this.#pathOf(name), `thrown ${Object(error).code}`)
        this.#noteDenial(error)
      }
      throw error
    }
  }

  #start(statement: Statement, scope: Scope): Promise<unknown> {
    const [w, name] = [this.#w, this.#nameOf(statement)]
    const path = this.#pathOf(name)
    if (isStep(statement) || statement.kind === 'abort')
      this.#application.bank.note('reached', path, '')
    if ('branches' in statement) return this.#combine(statement, scope)
    if ('runs' in statement) return this.#startChildren(statement)
    switch (statement.kind) {
      case 'effect': {
        const describe = () => ({ path, seen: { ...this.#seen }, hasLost: scope.hasLost() })
        return startEffect(statement, { ...this.#application, w, name, describe })
      }
      case 'sleep':
        return w.sleep(name, `${statement.seconds}s`)
      case 'wait':
        return w.wait(name, statement.type, {
          timeout: `${statement.seconds}s`,
          match: ({ payload }) => !statement.isOddOnly || payload.number % 2 === 1,
        })
      case 'try':
        return this.#block(statement.body, { ...scope, mayCatch: true }).catch((error: unknown) => {
          this.#catch(error)
          return this.#block(statement.handler, scope)
        })
      case 'wrap':
        return this.#block(statement.body, scope).catch((cause: unknown) => {
          throw new Wrapped('The payment has failed.', { cause })
        })
      case 'later':
        return this.#awaitLater(statement.step, statement.body, scope)
      case 'change':
        return this.#block(this.#isChanged(statement) ? statement.added : statement.removed, scope)
      case 'abort':
        break
    }
    return w.abort('rejected')
  }

  async #awaitLater(step: Statement, body: Block, scope: Scope): Promise<void> {
    // Nothing connects the step to a combinator until it is awaited.
    const promise = this.#start(step, { ...scope, hasLost: () => false })
    try {
      await this.#block(body, scope)
    } catch (error) {
      // A function that goes on must not leave a failure unhandled.
      if (scope.mayCatch)
        await this.#await(step, promise, scope).catch((own: unknown) => this.#catch(own))
      throw error
    }
    await this.#await(step, promise, scope)
  }

  #isChanged(change: Change): boolean {
    const { release, bank } = this.#application
    const name = this.#nameOf(change)
    const isChanged = release > 1 && ((release === 2 && change.isUnguarded) || this.#w.since(name))
    bank.note('reached', this.#pathOf(name), `${isChanged} in release ${release}`)
    return isChanged
  }

  #startChildren(statement: Children): Promise<unknown> {
    const { runs, maxFailures, kind } = statement
    const [w, name] = [this.#w, this.#nameOf(statement)]
    const items = runs.map((run, index) => ({
      id: `${w.id}/${this.#input.cycle}/${name}/${index}`,
      run: JSON.stringify(run),
      cycle: 0,
      seen: {},
    }))
    const [first = assert.fail()] = items
    const child = this.#application.workflowOf(runs[0] ?? assert.fail())
    const options = keepsChildren(statement) ? ({ compensate: false } as const) : {}
    if (kind === 'child') return w.child(name, child, first, options)
    // Three items come in pages of two.
    const page = ({ after }: { readonly after: Input | undefined }) =>
      items.filter(({ id }) => id > (after?.id ?? '')).slice(0, 2)
    return w.fanOut(name, child, {
      ...options,
      maxFailures,
      items: items.length > 2 ? page : items,
    })
  }

  async #combine(statement: Combinator, outer: Scope): Promise<void> {
    const { kind, branches } = statement
    let isSettled = false
    const scopeOfBranch = (): Scope => {
      // A helper with such an effect is not cut off by the failure of a `Promise.all`.
      let goesOn = false
      const onEffect = (): void => {
        goesOn = kind === 'all'
        outer.onEffect?.()
      }
      return { hasLost: () => (isSettled ? !goesOn : outer.hasLost()), onEffect, mayCatch: true }
    }
    const direct = branches.map((branch) => directStepOf(statement, branch))
    const promises = branches.map((branch, index) =>
      direct[index]
        ? this.#start(direct[index], scopeOfBranch())
        : this.#block(branch, scopeOfBranch()).then(() => ({ self: `branch ${index}` })),
    )
    const receive = (value: unknown, index: number): void => {
      if (direct[index] === undefined) return
      this.#noteCorrection(this.#nameOf(direct[index]), value)
      this.#receive(this.#nameOf(direct[index]), describeValue(value))
    }
    try {
      if (kind === 'all') (await Promise.all(promises)).forEach(receive)
      else if (kind === 'allSettled')
        for (const [index, each] of (await Promise.allSettled(promises)).entries())
          if (each.status === 'fulfilled') receive(each.value, index)
          else this.#catch(each.reason)
      else
        this.#receive(
          this.#nameOf(statement),
          describeValue(await (kind === 'race' ? Promise.race(promises) : Promise.any(promises))),
        )
      if (direct.some(isLastingEffect)) outer.onEffect?.()
    } finally {
      isSettled = true
    }
  }
}

function isLastingEffect(statement: Statement | undefined): boolean {
  if (statement?.kind !== 'effect') return 'runs' in Object(statement)
  // The engine cannot know what a child has done.
  return statement.role !== 'fee' || isJobKind(statement.via)
}

function isStep(statement: Statement): boolean {
  return statement.kind === 'effect' || 'runs' in statement || 'seconds' in statement
}

/** Returns the step whose own promise a combinator receives. A wait needs a helper, which reports its event. */
export function directStepOf(
  { isDirect }: Combinator,
  [first, second]: Block,
): Statement | undefined {
  return isDirect && first && !second && isStep(first) && first.kind !== 'wait' ? first : undefined
}
