/**
 * Runs a scenario's invariant checks, such as those under `always` and `finally`.
 *
 * A check observes the system from outside. It can read any database, no simulated time passes
 * while it runs, and faults do not affect it. It fails by throwing or by returning `false`.
 *
 * Invariants:
 *   checks-read-committed-rows: A check reads only committed rows. It runs when no database has an open transaction. If
 *     a transaction stays open for long, the check runs when the databases that it last read have none.
 *   checks-cannot-wait: A check that waits for time to pass fails, because simulated time is stopped.
 *   checks-follow-relevant-commits: A check runs after each commit that may have changed a table in a database that it
 *     reads, at least every `FULL_CHECK_COMMITS` commits, and at the end of the run. A check that reads a stub's state
 *     also runs after each request to a stub.
 */
import { AssertionError } from 'node:assert'
import { inspect } from 'node:util'
import { isError } from 'holdfast/internal'
import type { ReadState, Stub } from '../../../stubs/index.ts'
import type { RunningStubs } from '../../cluster/external-stub.ts'
import { type ExecutionContext, runAs } from '../../kernel/current-process.ts'
import { describeErrorWithLocation, firstLine } from '../../kernel/process.ts'
import { yieldToEventLoop } from '../../kernel/real-timers.ts'
import type { DatabaseServer } from '../../database/server.ts'

type Row = Readonly<Record<string, unknown>>

/** A database that checks can read: a server, or all shards of a service. */
export type CheckedDatabase = Pick<
  DatabaseServer,
  'name' | 'isIdle' | 'commits' | 'changes' | 'peek'
>

/** A service's name or declaration. */
export type ServiceReference = string | { readonly name: string }

/**
 * Queries a service's database. Use `sql('orders')` as a template tag, or pass the SQL text and
 * parameters. A sharded service appears as one database, and `sql('cart/b')` reads one of its shards.
 */
export interface ReadSql {
  (service: ServiceReference): (text: TemplateStringsArray, ...params: unknown[]) => Promise<Row[]>
  (service: ServiceReference, text: string, params?: readonly unknown[]): Promise<Row[]>
}

/** The argument passed to a check. */
export interface CheckContext {
  readonly sql: ReadSql
  /** Returns the state of a stub in this run. */
  readonly state: ReadState
}

/** What checks can read. */
export interface CheckSources {
  readonly servers: ReadonlyMap<string, CheckedDatabase>
  readonly stubs: RunningStubs
}

/** A check of an invariant. Returning `false` or throwing is a violation. */
export type Check = (context: CheckContext) => unknown

/** Checks by name. Each name states the invariant, such as `'every order is paid once'`. */
export type Checks = Readonly<Record<string, Check>>

/**
 * The event-loop iterations that a check may take. One is enough unless it waits for time to pass.
 */
const TICKS_MAX = 100

/** Longer values are truncated to this many characters. */
const VALUE_CHARS_MAX = 100

/** The maximum number of queries recorded for one check. */
const READS_MAX = 16

/** The failure detail of a check that returned `false`. */
export const NO_DETAIL = 'the invariant returned false'

/** A failed check and the reason. */
export interface CheckFailure {
  readonly check: string
  readonly detail: string
  /** The queries that the check ran. */
  readonly reads: readonly CheckQuery[]
  readonly readsStubs: boolean
  /** When the check last passed, if it ever did. */
  readonly passedAtUs: number | undefined
}

/** A query that a check ran. */
export interface CheckQuery {
  readonly database: string
  readonly text: string
}

/**
 * All checks run after this many commits, whatever they read, because they may also depend on other
 * state.
 */
const FULL_CHECK_COMMITS = 25

/** Runs a set of checks, each when the data that it read may have changed. */
export class InvariantRunner {
  readonly #checks: Checks
  readonly #sources: CheckSources
  readonly #observer: ExecutionContext
  /** What each check read the last time that it ran. */
  readonly #readSets = new Map<string, ReadSet>()
  readonly #passedAtUs = new Map<string, number>()
  readonly #scheduler: { readonly nowUs: number }
  #commitsAtFullCheck = 0

  constructor(
    options: CheckSources & {
      readonly checks: Checks
      readonly observer: ExecutionContext
      readonly scheduler: { readonly nowUs: number }
    },
  ) {
    this.#checks = options.checks
    this.#scheduler = options.scheduler
    this.#sources = options
    this.#observer = options.observer
  }

  /** Runs the checks that are due, in order. Returns the first failure. */
  async runDue(): Promise<CheckFailure | undefined> {
    const commits = [...this.#sources.servers.values()].reduce(
      (sum, server) => sum + server.commits,
      0,
    )
    if (commits - this.#commitsAtFullCheck >= FULL_CHECK_COMMITS) {
      this.#commitsAtFullCheck = commits
      return this.runAll()
    }
    return this.#findFirstFailure((name) => this.#readSets.get(name)?.isStale() !== false)
  }

  /** True if some check is stale and read only databases that are now idle. */
  get hasRunnableChecks(): boolean {
    return [...this.#readSets.values()].some((readSet) => readSet.isStale() && readSet.isIdle)
  }

  /**
   * Runs only the stale checks whose databases are idle, for use while other databases are busy.
   */
  async runOnIdleDatabases(): Promise<CheckFailure | undefined> {
    return this.#findFirstFailure((name) => {
      const readSet = this.#readSets.get(name)
      return readSet?.isStale() === true && readSet.isIdle
    })
  }

  /** Runs all checks, in order. Returns the first failure. */
  async runAll(): Promise<CheckFailure | undefined> {
    return this.#findFirstFailure(() => true)
  }

  async #findFirstFailure(isDue: (name: string) => boolean): Promise<CheckFailure | undefined> {
    for (const [name, check] of Object.entries(this.#checks)) {
      if (!isDue(name)) continue
      const readSet = new ReadSet()
      this.#readSets.set(name, readSet)
      const detail = await runCheck(check, this.#sources, readSet, this.#observer)
      // Discard the result if the check queried a database with an open transaction this time.
      if (!readSet.isIdle) this.#readSets.delete(name)
      else if (detail === undefined) this.#passedAtUs.set(name, this.#scheduler.nowUs)
      else {
        const { reads, readsStubs } = readSet
        return { check: name, detail, reads, readsStubs, passedAtUs: this.#passedAtUs.get(name) }
      }
    }
    return undefined
  }
}

/** The databases that a check read, and their versions at the time. */
export class ReadSet {
  readonly reads: CheckQuery[] = []
  readsStubs = false
  readonly #versions = new Map<() => number, number>()
  readonly #servers = new Set<CheckedDatabase>()

  /**
   * Records a query. Any commit may change the framework's tables, but only some commits change the
   * user's.
   */
  add(server: CheckedDatabase, text: string): void {
    if (this.reads.length < READS_MAX) this.reads.push({ database: server.name, text })
    const count = /\bhf\./i.test(text) ? () => server.commits : () => server.changes
    this.#versions.set(count, count())
    this.#servers.add(server)
  }

  /** Records that the check has read the state of a stub. */
  addStubs(stubs: RunningStubs): void {
    this.readsStubs = true
    this.#versions.set(() => stubs.requests, stubs.requests)
  }

  /** True if none of the databases has an open transaction. */
  get isIdle(): boolean {
    return [...this.#servers].every((server) => server.isIdle)
  }

  isStale(): boolean {
    return [...this.#versions].some(([count, recorded]) => count() !== recorded)
  }
}

function createCheckContext({ servers, stubs }: CheckSources, readSet: ReadSet): CheckContext {
  const read = async (name: string, text: string, params: readonly unknown[]): Promise<Row[]> => {
    const server = servers.get(name)
    if (server === undefined) {
      const known = [...servers.keys()].join(', ')
      throw new Error(
        `a check queried the database of the unknown service '${name}'; use one of: ${known}`,
      )
    }
    readSet.add(server, text)
    // The query would see the open transaction's uncommitted rows. The check runs again later.
    if (!server.isIdle) throw new Error(`the database of '${name}' is in a transaction`)
    try {
      return server.peek(text, params)
    } catch (error) {
      // Capture the stack here, where it still includes the user's line that ran the query.
      if (isError(error)) Error.captureStackTrace(error)
      throw error
    }
  }
  const state = <State>(stub: Stub<State>): State => {
    readSet.addStubs(stubs)
    return stubs.state(stub)
  }
  return { sql: createSqlFunction(read), state }
}

/** Creates both forms of `sql` from a function that runs a statement on a named database. */
export function createSqlFunction(
  run: (database: string, text: string, params: readonly unknown[]) => Promise<Row[]>,
): ReadSql {
  const read = (
    service: ServiceReference,
    text: string,
    params: readonly unknown[],
  ): Promise<Row[]> => run(typeof service === 'string' ? service : service.name, text, params)
  const template =
    (service: ServiceReference) =>
    async (text: TemplateStringsArray, ...params: unknown[]): Promise<Row[]> =>
      read(service, numberPlaceholders(text), params)
  // One function implements both overloads. Without SQL text, it returns a template tag.
  return ((service: ServiceReference, text?: string, params: readonly unknown[] = []) =>
    text === undefined ? template(service) : read(service, text, params)) as ReadSql
}

/** Runs one check. Returns the failure detail, or `undefined` if the check passes. */
export async function runCheck(
  check: Check,
  sources: CheckSources,
  readSet: ReadSet,
  observer: ExecutionContext,
): Promise<string | undefined> {
  const context = createCheckContext(sources, readSet)
  const outcome = runAs(observer, async () => await check(context)).then(
    (result) => (result === false ? NO_DETAIL : undefined),
    describeCheckError,
  )
  const progress = { isDone: false }
  void outcome.finally(() => {
    progress.isDone = true
  })
  for (let count = 0; count < TICKS_MAX && !progress.isDone; count += 1) await yieldToEventLoop()
  return progress.isDone
    ? outcome
    : 'the check waits for time to pass, but simulated time is stopped while checks run'
}

/**
 * An assertion describes the violation. Any other error is a bug in the check, so its location is
 * included.
 */
function describeCheckError(error: unknown): string {
  if (error instanceof AssertionError && error.generatedMessage) return describeComparison(error)
  const isAssertion = isError(error) && error.name === 'AssertionError'
  return isAssertion ? firstLine(error.message) : describeErrorWithLocation(error)
}

/**
 * Condenses a multi-line assertion message from Node.js to one line, such as `2990 instead of
 * 3000`.
 */
function describeComparison({ actual, expected, operator }: AssertionError): string {
  const [one, other] = [actual, expected].map((each) =>
    inspect(each, { breakLength: Infinity }).slice(0, VALUE_CHARS_MAX),
  )
  return /^(?:deep)?(?:strict)?equal$/i.test(operator)
    ? `${one} instead of ${other}`
    : `${operator}: ${one}, ${other}`
}

function numberPlaceholders(text: TemplateStringsArray): string {
  return text.reduce((whole, part, index) => `${whole}$${index}${part}`)
}
