/**
 * Judges a run with the invariants of the examples' simulation scenarios and the checkers of
 * fencing and linearizability. The recorders' tables add what those cannot see.
 */
import assert from 'node:assert/strict'
import type { Check, CheckContext, Checks } from 'holdfast-dev/sim'
import type { Stub } from 'holdfast-dev/testing'
import { checkFencing } from '../../packages/dev/src/sim/database/fencing.ts'
import { describeCounterexample } from '../support/histories/counterexample.ts'
import { checkLinearizable } from '../support/histories/linearizable.ts'
import * as bank from '../../examples/bank/bank.sim.ts'
import * as market from '../../examples/market/market.sim.ts'
import type { ProviderState } from '../../examples/market/provider/stub.ts'
import { bankModel } from './bank-model.ts'
import type { Cluster } from './cluster.ts'
import type { CombinedLoad } from './combined-load.ts'
import type { Attempt, History } from './history.ts'
import { query } from './primary-monitor.ts'
import { nowMs } from './wait.ts'

/** A check that failed. */
export interface Violation {
  readonly check: string
  readonly detail: string
}

/** The services of `recorder.ts`. */
export const RECORDERS = ['marketRecorder', 'bankRecorder'] as const

/** Thrown by `sql`, so that a database that is down is not taken for a violation. */
class ReadError extends Error {}

/** Evaluates the checks against the current primary. Its methods throw if they cannot read it. */
export class Judge {
  /** The names of all checks that have been evaluated. */
  readonly evaluated = new Set<string>()
  readonly #cluster: Cluster
  readonly #history: History
  readonly #combined: CombinedLoad

  constructor(cluster: Cluster, history: History, combined: CombinedLoad) {
    this.#combined = combined
    this.#cluster = cluster
    this.#history = history
  }

  /** Evaluates the checks that hold at any time, even while clients are writing. */
  async checkRunning(): Promise<readonly Violation[]> {
    // Only what was acknowledged before the tables are read must be in them.
    const attempts = [...this.#history.attempts]
    return this.#evaluate({
      ...bank.scenario.always,
      ...market.scenario.always,
      ...recorderChecks(attempts),
      ...this.#combined.always,
      'no application crashes': () => assertNone(this.#cluster.crashes, 'crashes'),
    })
  }

  /** Evaluates the checks that hold once clients have stopped and all work has finished. */
  async checkSettled(): Promise<readonly Violation[]> {
    return this.#evaluate({
      ...bank.scenario.finally,
      ...market.scenario.finally,
      ...market.scenario.eventually,
      ...settledChecks(this.#history),
      ...this.#combined.eventually,
    })
  }

  async #evaluate(checks: Checks): Promise<readonly Violation[]> {
    const sql = this.#createSql()
    const before = this.#readProvider()
    const violations: Violation[] = []
    bank.observe(idsOf(this.#history.attempts, 'transfer', 'ok'))
    market.observe(this.#history.orderIdsByKey)
    for (const [name, check] of Object.entries(checks)) {
      this.evaluated.add(name)
      if ((await failureOf(check, { sql, state: before })) === undefined) continue
      // The simulator reads the provider and the databases at one instant, which is impossible here.
      // A check fails only if the same rows also contradict the provider's state after the read.
      const detail = await failureOf(check, { sql, state: this.#readProvider() })
      if (detail !== undefined) violations.push({ check: name, detail })
    }
    return violations
  }

  /** Presents the log of the provider's process as the state of the market's only stub. */
  #readProvider(): CheckContext['state'] {
    const log = this.#cluster.readChargeLog()
    const state: Pick<ProviderState, 'charges' | 'statement'> = {
      charges: log.list(),
      statement: [...log.captured()],
    }
    return <State>(_stub: Stub<State>) => state as State
  }

  /** Creates a `sql` function that runs each query only once. */
  #createSql(): CheckContext['sql'] {
    const results = new Map<string, ReturnType<typeof query>>()
    const read = (service: string, text: string, params: readonly unknown[]) => {
      const key = JSON.stringify([service, text, params])
      const result =
        results.get(key) ??
        query(this.#cluster.monitor.primary, service, text, params).catch((cause: unknown) => {
          throw new ReadError(`could not read ${service}: ${String(cause)}`)
        })
      results.set(key, result)
      return result
    }
    const template =
      (service: string) =>
      (parts: TemplateStringsArray, ...params: unknown[]) => {
        const text = parts.map((part, index) => (index === 0 ? part : `$${index}${part}`)).join('')
        return read(service, text, params)
      }
    // One function implements both overloads, and the scenarios name services by strings.
    const sql = ((service: string, text?: string, params: readonly unknown[] = []) =>
      text === undefined ? template(service) : read(service, text, params)) as CheckContext['sql']
    return sql
  }
}

async function failureOf(check: Check, context: CheckContext): Promise<string | undefined> {
  try {
    return (await check(context)) === false ? 'the invariant returned false' : undefined
  } catch (error) {
    if (error instanceof ReadError) throw error
    return error instanceof Error ? error.message : String(error)
  }
}

async function readAppended({ sql }: CheckContext): Promise<string[]> {
  const tables = RECORDERS.map((name) => sql(name, 'select id from appended'))
  return (await Promise.all(tables)).flat().map((row) => String(row['id']))
}

function recorderChecks(attempts: readonly Attempt[]): Checks {
  return {
    'no acknowledged write is lost': async (context) => {
      const stored = new Set(await readAppended(context))
      assertNone(
        [...idsOf(attempts, 'append', 'ok')].filter((id) => !stored.has(id)),
        'acknowledged and lost',
      )
    },
    'no write takes effect twice': async (context) => {
      const copies = Map.groupBy(await readAppended(context), (id) => id)
      const duplicated = [...copies].filter(([, all]) => all.length > 1).map(([id]) => id)
      assertNone(duplicated, 'stored twice')
    },
    'a write that failed with no effect is not stored': async (context) => {
      const stored = new Set(await readAppended(context))
      assertNone(
        [...idsOf(attempts, 'append', 'failed')].filter((id) => stored.has(id)),
        'failed but stored',
      )
    },
    "no stale leader's write is accepted": async (context) => {
      for (const resource of RECORDERS) await assertFenced(context, resource)
    },
  }
}

async function assertFenced({ sql }: CheckContext, resource: string): Promise<void> {
  const lines = await sql(resource, 'select n, token, instance from line order by place')
  const findings = checkFencing(
    lines.map((line) => ({
      what: 'accepted',
      resource,
      holder: String(line['instance']),
      token: BigInt(String(line['token'])),
    })),
  )
  assertNone(
    findings.map(({ message }) => message),
    'fencing violations',
  )
  const index = lines.findIndex((line, place) => line['n'] !== place + 1)
  assert.ok(
    index < 0,
    `${resource}: line ${index + 1} has the number ${String(lines[index]?.['n'])}`,
  )
}

function settledChecks({ attempts, transfers, orderIdsByKey }: History): Checks {
  return {
    'no transfer is both accepted and refused': () => {
      const refused = idsOf(attempts, 'transfer', 'refused')
      assertNone(
        [...idsOf(attempts, 'transfer', 'ok')].filter((id) => refused.has(id)),
        'with both outcomes',
      )
    },
    'the transfers and the final balances are linearizable': async ({ sql }) => {
      const accounts = await sql('bank', 'select id, cents from accounts')
      const output = Object.fromEntries(accounts.map((row) => [row['id'], row['cents']]))
      const at = nowMs()
      const read = { process: 'judge', invokedAt: at, input: 'read' } as const
      const result = checkLinearizable(bankModel, [
        ...transfers,
        { ...read, completion: { at, output } },
      ])
      if (result.verdict === 'unknown') assert.fail(result.reason)
      if (result.verdict === 'not linearizable')
        assert.fail(describeCounterexample(result.part).join('\n'))
    },
    'only acknowledged orders are stored': async ({ sql }) => {
      const acknowledged = new Set([...orderIdsByKey.values()].flatMap((ids) => [...ids]))
      const stored = await sql('orders', 'select order_id from orders')
      const ids = stored.map((row) => String(row['order_id']))
      assertNone(
        ids.filter((id) => !acknowledged.has(id)),
        'stored but never acknowledged',
      )
    },
    'some orders are paid and some are rejected': async ({ sql }) =>
      (await sql('orders', `select distinct status from orders where status <> 'pending'`))
        .length === 2,
  }
}

function idsOf(
  attempts: readonly Attempt[],
  operation: Attempt['operation'],
  outcome: Attempt['outcome'],
): Set<string> {
  const matching = attempts.filter(
    (each) => each.operation === operation && each.outcome === outcome,
  )
  return new Set(matching.map(({ id }) => id))
}

function assertNone(items: readonly string[], description: string): void {
  assert.ok(items.length === 0, `${items.length} ${description}: ${items.slice(0, 5).join(', ')}`)
}
