/**
 * Runs a batch: first with faults, then until every run has ended, and once more after the operator has brought runs
 * back. The ledgers are checked at both ends.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { declareRelease } from './application.ts'
import { type BankClient, handleRequest } from './bank.ts'
import { findViolations, type Violation } from './checks.ts'
import { act } from './clients.ts'
import { listCoverage } from './coverage.ts'
import { Fleet, LAST_RELEASE, type Platform } from './faults.ts'
import type { Batch } from './generator.ts'
import { type Book, Ledger } from './ledger.ts'
import { Operator } from './operator.ts'
import { type Action, SECONDS } from './program.ts'

const TENANTS = ['acme', 'bolt']
const START: Action = { kind: 'start', number: 0, target: 0, at: 1, clock: 'second' }

/** Programs start within this time, so that a fault finds them at different points. */
const STAGGER_SECONDS = 12
const OPERATOR_SECONDS = 3

/** A phase ends after this time without a new line in any ledger, or after the maximum. */
const PHASE_SECONDS = { idle: 40, max: 400 }

/** `coverage` has one item for each program in which a situation has occurred. */
export interface BatchResult {
  readonly violations: readonly Violation[]
  readonly coverage: readonly string[]
}

/** `isPunctual` says that only the batch's own faults can delay a worker. */
export async function runBatch(
  platform: Platform,
  { programs, faults }: Batch,
  isPunctual: boolean,
): Promise<BatchResult> {
  const { world, database, keyring } = platform
  const startMs = world.clock.monotonicMs()
  const nowMs = (): number => world.clock.monotonicMs() - startMs
  const acting: Promise<void>[] = []
  const done = new Map<Ledger, Set<Action>>()
  const perform = (ledger: Ledger, isDue: (action: Action) => boolean): void => {
    const own = done.get(ledger) ?? new Set()
    for (const action of [START, ...ledger.program.actions].filter(
      (each) => !own.has(each) && isDue(each),
    )) {
      done.set(ledger, own.add(action))
      acting.push(outside(() => act(deployment, ledger, action)))
    }
  }
  // A racing action begins inside a workflow's function, and must not inherit its context.
  const outside = AsyncLocalStorage.snapshot()
  let [second, activeAt] = [0, 0]
  const book: Book = {
    count: 0,
    committed: new Set(),
    nowMs,
    onLine(ledger) {
      activeAt = second
      if (second < SECONDS.faults)
        perform(
          ledger,
          ({ clock, at }) =>
            clock !== 'second' &&
            at <=
              ledger.lines.filter(({ path }) => clock === 'line' || path.includes(clock)).length,
        )
    },
  }
  // The tenants use the same IDs.
  const ledgers = programs.map(
    (each, index) => new Ledger(`${TENANTS[index % 2]}/p${index >> 1}`, each, book),
  )
  const byRoot = new Map(ledgers.map((each) => [each.root, each]))
  const ledgerOf = (path: string): Ledger =>
    byRoot.get(path.split('/', 2).join('/')) ?? assert.fail(`No program has ${path}.`)
  const bank: BankClient = {
    request: async (request) => handleRequest(ledgerOf(request.path), request, nowMs()),
    note(kind, path, value) {
      const ledger = ledgerOf(path)
      const known = ledger.notes(kind, path).findLast((each) => each.value === value)
      if (known === undefined || known.number < ledger.revivedAt) ledger.add({ kind, path, value })
    },
  }
  const { workflowOf } = declareRelease(0, bank, world)
  // A repair replays the old journal to check the operator's result. What that replay receives has no effect.
  const silent: BankClient = { ...bank, note() {} }
  const deployment = {
    ...declareRelease(LAST_RELEASE, silent, world),
    workflowOf,
    database,
    world,
    keyring,
  }
  const fleet = new Fleet(platform, bank, faults)
  const operator = new Operator(deployment, ledgerOf)
  const isReliable =
    isPunctual && !faults.hasOldReleases && !faults.losesConnections && faults.workers.length === 0
  const readCommitted = async (): Promise<void> => {
    const { rows } = await database.query<{ line: number }>('delete from committed returning line')
    for (const { line } of rows) book.committed.add(line)
  }

  const runToEnd = async (): Promise<Violation[]> => {
    const limit = second + PHASE_SECONDS.max
    for (; second < Math.min(limit, activeAt + PHASE_SECONDS.idle); second += 1) {
      await fleet.update(second)
      for (const [index, ledger] of ledgers.entries())
        perform(
          ledger,
          ({ clock, at }) => clock === 'second' && at + (index % STAGGER_SECONDS) <= second,
        )
      await platform.tick(faults.losesConnections && second < SECONDS.faults)
      await Promise.all(acting.splice(0))
      if (second <= SECONDS.faults || second % OPERATOR_SECONDS !== 0) continue
      await readCommitted()
      if ((await operator.settleAll()) === 0) break
    }
    await operator.readEndings()
    await readCommitted()
    for (const ledger of ledgers)
      for (const each of listCoverage(ledger)) coverage.set(`${ledger.root} ${each}`, each)
    return findViolations(ledgers, { isPunctual, isReliable })
  }

  const coverage = new Map<string, string>()
  const violations = await runToEnd()
  const correct = ledgers.filter((each) => !violations.some(({ ledger }) => ledger === each))
  await operator.revive(correct)
  violations.push(...(await runToEnd()).filter(({ ledger }) => correct.includes(ledger)))
  return { violations, coverage: [...coverage.values(), ...fleet.injected] }
}
