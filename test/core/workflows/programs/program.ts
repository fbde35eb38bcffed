/**
 * A generated workflow as plain data, with what the bank, its clients and the operator do to it.
 *
 * Everything has a path. That of a run is `tenant/id`, and that of a statement is `run/cycle/name`. A child has the
 * path `statement/index`, so a prefix selects a subtree. All times are in seconds.
 */

/**
 * What the bank does with one request. `error` has no effect, `lost` loses the response, and `hang` responds after the
 * timeout. `outage` and `blackout` repeat `error` and `lost` until the faults end. `abort` is a decline after which
 * the step calls `w.abort`. `busy` makes it return `retryAfter`, and `throttled` does so for longer than a key lasts.
 * `unauthorized` and `forbidden` reject a request without a look at its key, and the step calls `fail` or `w.abort`.
 */
export type Behavior =
  | 'slow'
  | 'hang'
  | 'error'
  | 'lost'
  | 'outage'
  | 'blackout'
  | 'busy'
  | 'throttled'
  | 'unauthorized'
  | 'forbidden'
  | 'decline'
  | 'abort'

/** A `refunding job` has `onFailed`. A `single job` has that too, and only one attempt. */
export type JobKind = 'job' | 'refunding job' | 'single job'

/**
 * A step that moves money. A `call` has a declared compensation, and a `vendor call` has a separate refund. The bank
 * ignores the idempotency key of work with a single attempt.
 */
export interface Effect {
  readonly kind: 'effect'
  readonly via: 'step' | 'single attempt' | 'transaction' | 'call' | 'vendor call' | JobKind
  /** A debit has a compensation, a payout is a pivot, and a fee is neither. */
  readonly role: 'debit' | 'payout' | 'fee'
  /** The behaviors for the first requests. Later ones succeed. */
  readonly script: readonly Behavior[]
  readonly undoScript: readonly Behavior[]
  /** A large result makes the engine archive the journal. */
  readonly isLarge: boolean
  /** A fee says `compensate: false`. */
  readonly isKept?: boolean | undefined
  /** The code passes `{ final: true }` when the bank has declined its key. */
  readonly isFinal?: boolean | undefined
  /** The code catches an error, and returns `fail(error)`. */
  readonly failsOnError?: boolean | undefined
}

/** The schema of `hold` changes between releases. */
export type EventType = 'approval' | 'hold'

/** A `child` has one run. */
export interface Children {
  readonly kind: 'child' | 'fanOut'
  readonly runs: readonly Run[]
  readonly maxFailures: number
  readonly isKept: boolean
}

/** With `isDirect`, a branch of one step passes that step's own promise instead of a helper's. */
export interface Combinator {
  readonly kind: 'all' | 'allSettled' | 'race' | 'any'
  readonly branches: readonly Block[]
  readonly isDirect: boolean
}

/** Release 2 replaces `removed` by `added`. If it has forgotten `w.since`, release 3 repairs that. */
export interface Change {
  readonly kind: 'change'
  readonly removed: readonly Effect[]
  readonly added: readonly Effect[]
  readonly isUnguarded: boolean
}

/** One statement. `later` starts a step, runs its body, and then awaits the step. `wrap` rethrows with a `cause`. */
export type Statement =
  | Effect
  | Children
  | Combinator
  | Change
  | { readonly kind: 'sleep'; readonly seconds: number }
  | {
      readonly kind: 'wait'
      readonly seconds: number
      readonly type: EventType
      readonly isOddOnly: boolean
    }
  | { readonly kind: 'try'; readonly body: Block; readonly handler: Block }
  | { readonly kind: 'wrap'; readonly body: Block }
  | { readonly kind: 'later'; readonly step: Effect | Children; readonly body: Block }
  | { readonly kind: 'abort' }

/** Statements in sequence. */
export type Block = readonly Statement[]

/** One run. Each cycle but the last ends with `again`. */
export interface Run {
  /** `notifying` has `onCompensated`, and `timed` has a `timeout`. */
  readonly workflow: 'plain' | 'notifying' | 'timed'
  readonly cycles: readonly Block[]
}

/** What a client does. Two sends with the same type and number are the same event. */
export interface Action {
  readonly kind: 'cancel' | 'start' | EventType
  readonly number: number
  /** Selects one of the program's runs. */
  readonly target: number
  /** Counts seconds, or ledger lines about anything, waits or payouts. A line makes it race with the engine. */
  readonly at: number
  readonly clock: 'second' | 'line' | 'wait' | 'payout'
}

/** The ways to ask for a repair. */
export const WAYS = [
  'command by ID',
  'command by filter',
  'code by ID',
  'code by filter',
  'console',
  'console group',
] as const

/** A tree of runs, and what happens to it. */
export interface Program {
  readonly run: Run
  /** True if the run is one job, which the application enqueues without any workflow. */
  readonly isJob: boolean
  readonly way: (typeof WAYS)[number]
  readonly actions: readonly Action[]
  /** What the operator prefers for a step that needs a decision. */
  readonly whenStuck: 'retry' | 'assume' | 'abandon'
  /** What the operator tries once every run has ended. */
  readonly whenEnded: 'nothing' | 'restart' | 'correct'
}

/** The timing that the workflows, the bank and the checks agree on. */
export const SECONDS = {
  slow: 2,
  stepTimeout: 4,
  runTimeout: 8,
  keyRetention: 12,
  throttled: 14,
  faults: 30,
}

/** True for an effect that a job has. */
export const isJobKind = (via: Effect['via']): via is JobKind => via.endsWith('job')

/** True for an effect with `maxAttempts: 1`. */
export const isSingle = ({ via }: Effect): boolean => via.startsWith('single')

/** True for an effect with `compensate: false`. A call without a compensation always has it. */
export const isKeptEffect = ({ role, via, isKept = false }: Effect): boolean =>
  role === 'fee' && via !== 'transaction' && (isKept || via.endsWith('call'))

/** Returns a word that only the errors of one program have, so that the console groups them. It masks digits. */
export const wordOf = (path: string): string =>
  path
    .split('/', 2)
    .join('')
    .replaceAll(/\d/g, (digit) => 'ghijklmnop'.charAt(Number(digit)))

/** Returns the blocks directly inside a statement, without those of children. */
export function blocksOf(statement: Statement): readonly Block[] {
  if ('branches' in statement) return statement.branches
  if (statement.kind === 'try') return [statement.body, statement.handler]
  if (statement.kind === 'later') return [[statement.step], statement.body]
  if (statement.kind === 'change') return [statement.removed, statement.added]
  return statement.kind === 'wrap' ? [statement.body] : []
}

/** Returns all statements of one cycle in source order. */
export function flatten(block: Block): Statement[] {
  return block.flatMap((each) => [each].concat(blocksOf(each).flatMap(flatten)))
}

/** Names the statements of a cycle. Names repeat across cycles and runs, so a key must depend on more. */
export function nameStatements(cycle: Block): (statement: Statement) => string {
  const all = flatten(cycle)
  return (each) => `${each.kind === 'effect' ? each.role : each.kind}${all.indexOf(each)}`
}

/** True for `compensate: false`, which a child needs if `again` would keep something that its parent could undo. */
export function keepsChildren({ isKept, runs }: Children): boolean {
  const earlier = runs.flatMap(({ cycles }) => cycles.slice(0, -1).flatMap(flatten))
  return (
    isKept ||
    earlier.some(
      (each) =>
        'runs' in each ||
        (each.kind === 'effect' && (each.role === 'debit' || isJobKind(each.via))),
    )
  )
}

/** Returns the runs and the statements of a tree by their paths. */
export function indexTree(root: string, run: Run) {
  const runs = new Map([[root, run]])
  const statements = new Map<string, Statement>()
  for (const [path, { cycles }] of runs)
    for (const [cycle, block] of cycles.entries()) {
      const nameOf = nameStatements(block)
      for (const each of flatten(block)) {
        const own = `${path}/${cycle}/${nameOf(each)}`
        statements.set(own, each)
        if ('runs' in each)
          for (const [index, child] of each.runs.entries()) runs.set(`${own}/${index}`, child)
      }
    }
  return { runs, statements }
}

/** Returns the cycle of a statement, the run of a cycle, or the statement of a child. */
export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/'))

/** Returns the run of a statement. */
export const runOf = (path: string): string => parentOf(parentOf(path))

/** True if `path` is `ancestor`, or is below it. */
export const isWithin = (path: string, ancestor: string): boolean =>
  `${path}/`.startsWith(`${ancestor}/`)
