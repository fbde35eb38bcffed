/**
 * Everything that the world outside the engine has seen of one program, in order. The checks read nothing else.
 */
import assert from 'node:assert/strict'
import type { WorkflowSnapshot } from 'holdfast'
import {
  type Effect,
  indexTree,
  isWithin,
  keepsChildren,
  parentOf,
  runOf,
  type Program,
  type Run,
  type Statement,
} from './program.ts'

/** What a function has received from its statements, by their paths, such as `ok 17` or `failed declined`. */
export type Seen = Readonly<Record<string, string>>

/** A request to the bank. A transaction has no `key`. */
export interface Request {
  readonly path: string
  /** `notify` is `onCompensated`, and `refund` is `onFailed`. */
  readonly action: 'post' | 'undo' | 'notify' | 'refund'
  readonly key?: string | undefined
  /** What a compensation knows of its step. */
  readonly stepKey?: string | undefined
  readonly receipt?: number | undefined
  readonly attempt?: number
  readonly isSingleAttempt?: boolean
  /** What `onFailed` has received. */
  readonly isOutcomeUnknown?: boolean
  /** The function has acted on these values, so they must never change. */
  readonly seen: Seen
  /** True if a combinator around the step has already settled. */
  readonly hasLost?: boolean
  /** The step's `AsyncLocalStorage`. */
  readonly context?: string
}

/** `posting` is the earlier line that a request has repeated or undone. */
type Fact =
  | (Request & {
      readonly kind: 'request'
      readonly outcome: 'applied' | 'repeated' | 'declined' | 'rejected' | 'error' | 'busy'
      readonly posting: number | undefined
      readonly hasResponse: boolean
      readonly delaySeconds: number
      /** True for a decline of which the code tells the engine that it holds for every request with the key. */
      readonly isFinal: boolean
    })
  | {
      /**
       * - `reached`, `received`: by the function. The engine may still discard that execution.
       * - `denied`: a failure has said that its outcome is not unknown.
       * - `warned`: a worker has logged that events are left over.
       * - `canceled`, `sent`, `started`: the answer to a client.
       * - `stuck`, `ended`, `previewed`: what the operator was shown.
       * - `shown`, `listed`: the effect of a step in its timeline, and the status of a job. That of a canceled job
       *   also has the milliseconds since its end.
       * - `reversed`: the operator has undone this posting by hand.
       * - `repaired`, `refused`: what the operator has tried.
       * - `disagreed`: two ways to ask for a repair have decided differently.
       * - `cleared`: the operator has asked the bank to forget the declines of steps that keep their keys.
       */
      readonly kind:
        | 'reached'
        | 'received'
        | 'denied'
        | 'warned'
        | 'canceled'
        | 'sent'
        | 'started'
        | 'stuck'
        | 'ended'
        | 'previewed'
        | 'shown'
        | 'listed'
        | 'reversed'
        | 'repaired'
        | 'refused'
        | 'disagreed'
        | 'cleared'
      readonly path: string
      readonly value: string
    }

/** `number` orders the lines of all ledgers, and is the receipt of a posting. */
export type Line = Fact & { readonly number: number; readonly atMs: number }
/** A request, and what the bank did with it. */
export type RequestLine = Extract<Line, { kind: 'request' }>
/** Any other line. */
export type Note = Exclude<Line, RequestLine>

/** How a run has ended according to `workflows.get`, and the events that are reported as left over. */
export type Ending = WorkflowSnapshot<Seen> & { readonly leftOver: readonly string[] }

/** What the ledgers of a batch share. */
export interface Book {
  count: number
  /** The lines whose transactions have committed. */
  readonly committed: Set<number>
  nowMs(): number
  onLine(ledger: Ledger): void
}

/** The ledger of one program. */
export class Ledger {
  readonly root: string
  readonly program: Program
  readonly runs: ReadonlyMap<string, Run>
  readonly statements: ReadonlyMap<string, Statement>
  readonly lines: Line[] = []
  readonly endings = new Map<string, Ending>()
  readonly #book: Book

  constructor(root: string, program: Program, book: Book) {
    const { runs, statements } = indexTree(root, program.run)
    this.root = root
    this.program = program
    this.runs = runs
    this.statements = statements
    this.#book = book
  }

  add(fact: Fact): Line {
    const line = { ...fact, number: (this.#book.count += 1), atMs: this.#book.nowMs() }
    this.lines.push(line)
    this.#book.onLine(this)
    return line
  }

  effectAt(path: string): Effect {
    const found = this.statements.get(path)
    return found?.kind === 'effect' ? found : assert.fail(`${path} is not an effect`)
  }

  notes(kind: Note['kind'], path?: string): Note[] {
    return this.lines.filter(
      (each): each is Note => each.kind === kind && each.path === (path ?? each.path),
    )
  }

  /** The requests in a subtree, including transactions that were rolled back. */
  attempts(action: Request['action'], within = this.root): RequestLine[] {
    return this.lines.filter(
      (each): each is RequestLine =>
        each.kind === 'request' && each.action === action && isWithin(each.path, within),
    )
  }

  requests(action: Request['action'], within = this.root): RequestLine[] {
    return this.attempts(action, within).filter(
      ({ key, number }) => key !== undefined || this.#book.committed.has(number),
    )
  }

  /** The postings in a subtree that had been made and not undone before a line. */
  standing(within: string, before = Infinity): RequestLine[] {
    const isApplied = ({ outcome, number }: RequestLine): boolean =>
      outcome === 'applied' && number < before
    const undone = new Set(
      this.requests('undo', within)
        .filter(isApplied)
        .map(({ posting }) => posting),
    )
    for (const { value, number } of this.notes('reversed'))
      if (number < before) undone.add(Number(value))
    return this.requests('post', within).filter(
      (each) => isApplied(each) && !undone.has(each.number),
    )
  }

  payouts(within: string, before = Infinity): RequestLine[] {
    return this.standing(within, before).filter(({ path }) => this.effectAt(path).role === 'payout')
  }

  /** The standing debits that the compensation of a cycle or a step has to undo. */
  undoable(within: string, before = Infinity): RequestLine[] {
    const isReached = (path: string): boolean => {
      const run = runOf(path)
      const step = this.statements.get(parentOf(run))
      if (!isWithin(run, within) || step === undefined || !('runs' in step)) return true
      const { status } = this.endings.get(run) ?? {}
      const isKept = status === 'abandoned' || (status === 'completed' && keepsChildren(step))
      return !isKept && isWithin(path, `${run}/${this.cycleOf(run)}`) && isReached(parentOf(run))
    }
    return this.standing(within, before).filter(
      ({ path }) => this.effectAt(path).role === 'debit' && isReached(path),
    )
  }

  /** The values on which functions have acted since the last revival, with the line that shows it. */
  get evidence(): { readonly path: string; readonly value: string; readonly number: number }[] {
    const { revivedAt } = this
    // Only functions send a context. A call repeats the values from its first attempt.
    const requests = [...this.requests('post'), ...this.requests('undo')].filter(
      (each) =>
        each.number > revivedAt &&
        (each.context !== undefined || revivedAt === 0) &&
        !this.#isWithdrawn(each),
    )
    const results = [...this.endings.values()].map(({ result }) => ({
      seen: result ?? {},
      number: Infinity,
    }))
    return [...requests, ...results].flatMap(({ seen, number }) =>
      Object.entries(seen).flatMap(([path, value]) =>
        path === 'self' ? [] : { path, value, number },
      ),
    )
  }

  /** True if a function had caught a failure before a request, and the run was later parked to settle that step. */
  #isWithdrawn({ seen, number }: RequestLine): boolean {
    return this.notes('stuck').some((stuck) => {
      const name = /^Step '(\w+)' needs an operator: It may have taken effect/.exec(
        stuck.value,
      )?.[1]
      if (name === undefined || stuck.number < number) return false
      const step = `${stuck.path}/${this.cycleOf(stuck.path, stuck.number)}/${name}`
      return seen[step]?.startsWith('caught') === true
    })
  }

  /** The first line since the last revival at which a function received a matching value from a statement. */
  received(path: string, pattern: RegExp): Note | undefined {
    return this.notes('received', path).find(
      ({ value, number }) => pattern.test(value) && number > this.revivedAt,
    )
  }

  /** The latest cycle that a run had begun before a line. */
  cycleOf(run: string, before = Infinity): number {
    const begun = this.notes('reached').filter(
      ({ path, number }) => parentOf(path) === run && number < before,
    )
    return Math.max(0, ...begun.map(({ path }) => Number(path.slice(run.length + 1))))
  }

  /** The repairs between two lines whose description matches. */
  repairs(pattern: RegExp, after = 0, before = Infinity): Note[] {
    return this.notes('repaired').filter(
      ({ value, number }) => pattern.test(value) && after < number && number < before,
    )
  }

  /** The line at which an operator last brought an ended run back, or 0. */
  get revivedAt(): number {
    return this.repairs(/revived/).at(-1)?.number ?? 0
  }
}

/** What the rules may assume about the workers of a batch. */
export interface Timing {
  /** True if only the batch's own faults can delay a worker, which needs virtual time. */
  readonly isPunctual: boolean
  /** True if no worker had a fault or was late. */
  readonly isReliable: boolean
}

/** Rules by their statements. Each yields its violations. `keys` has the owner of each idempotency key in the batch. */
export type Rules = Record<
  string,
  (ledger: Ledger, batch: Timing & { readonly keys: Map<string, string> }) => Iterable<string>
>
