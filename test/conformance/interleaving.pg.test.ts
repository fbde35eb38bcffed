/**
 * Tests `interleavings-are-realistic`: every result that the simulator's single database session gives to interleaved
 * transactions is one that PostgreSQL also gives.
 *
 * Transactions of random statements are interleaved in a random order. Each statement that the
 * interleaver executes must complete on a real server without waiting and with the same result.
 * Each statement that waits for a lock in the interleaver must also wait on the server.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import pg from 'pg'
import { openPgliteMemory, type PgliteMemory } from '../../packages/dev/src/pglite/in-memory.ts'
import { RandomStream } from '../../packages/dev/src/sim/kernel/prng.ts'
import { DatabaseContext } from '../../packages/dev/src/sim/database/server-clock.ts'
import type { AttemptOutcome } from '../../packages/dev/src/sim/database/engine.ts'
import { Interleaver } from '../../packages/dev/src/sim/database/interleaver.ts'
import { type QueryRunner, createQueryRunner } from '../../packages/dev/src/sim/database/execute.ts'
import { TransactionState } from '../../packages/dev/src/sim/database/transaction-state.ts'
import { installGlobals } from '../../packages/dev/src/sim/node/patch/install.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { byLevel } from '../support/level.ts'

const SCHEMA = `
  drop table if exists entry, name, account;
  create table account (id int primary key, cents int not null);
  create table entry (id serial primary key, account int not null references account, cents int not null);
  create table name (name text unique);
  insert into account select id, 100 from generate_series(1, 3) as id`

const SESSIONS = 3
const SCHEDULES = byLevel({ push: 30, full: 60 })
const STEPS = 60

/**
 * A statement that is blocked on the real server for this many milliseconds counts as waiting for a
 * lock.
 */
const LOCK_MS = 25

type RandomInt = (below: number) => number

/** The ways to begin a transaction. The last variant sets the isolation level after BEGIN. */
const BEGIN = 'begin'
const REPEATABLE = 'isolation level repeatable read'
const BEGINS: readonly string[] = [
  BEGIN,
  `begin ${REPEATABLE}`,
  `begin; set transaction ${REPEATABLE}`,
]

/** Typical statements between BEGIN and COMMIT. */
const STATEMENTS: readonly ((pick: RandomInt) => string)[] = [
  (pick) => `select cents from account where id = ${1 + pick(3)}`,
  () => `select sum(cents)::int, count(*)::int from entry`,
  () => `select account, cents from entry order by account, cents limit 5`,
  (pick) => `select cents from account where id = ${1 + pick(3)} for update`,
  (pick) =>
    `insert into entry (account, cents) values (${1 + pick(3)}, ${pick(9)}) returning cents`,
  (pick) => `insert into name values ('${pick(4)}')`,
  (pick) => `insert into name values ('${pick(4)}') on conflict do nothing`,
  (pick) =>
    `update account set cents = cents - ${pick(50)} where id = ${1 + pick(3)} returning cents`,
  (pick) => `update account set cents = ${pick(50)} where id = ${1 + pick(3)}`,
  () => `update entry set cents = cents + 1 where cents > 4`,
  (pick) => `delete from entry where account = ${1 + pick(3)}`,
  (pick) => `delete from account where id = ${1 + pick(3)} and cents < 20`,
  // After a lock wait, data that no result has exposed may be newer, as if the statement had
  // started later.
  () =>
    `insert into entry (account, cents) select id, cents from account where cents > 90 returning cents`,
]

/** A transaction that runs both in the interleaver and on the real server. */
class MirroredTransaction {
  readonly state = new TransactionState()
  readonly #client: pg.Client
  readonly #pick: RandomInt
  #isOpen = false
  /** The next statement. It stays the same until it has been executed. */
  next = BEGIN

  constructor(client: pg.Client, pick: RandomInt) {
    this.#client = client
    this.#pick = pick
  }

  /** Runs the next statement on the server and returns its rows or its error code. */
  async runOnServer(): Promise<unknown> {
    const runOnServer = await this.#query(this.next)
    this.#isOpen =
      this.next.startsWith(BEGIN) || (this.#isOpen && !/^(?:commit|rollback)/.test(this.next))
    this.next = this.#pickStatement()
    return runOnServer
  }

  /**
   * Returns true if the next statement also waits for a lock on the server, and then undoes the
   * attempt.
   */
  async waitsOnServer(): Promise<boolean> {
    if (this.#isOpen) await this.#query('savepoint before')
    const runOnServer = await this.#query(this.next)
    if (this.#isOpen) await this.#query('rollback to before')
    return runOnServer === '55P03'
  }

  async rollBack(): Promise<void> {
    await this.#query('rollback')
    this.#isOpen = false
    this.next = BEGIN
  }

  #pickStatement(): string {
    if (!this.#isOpen) return BEGINS[this.#pick(BEGINS.length)] ?? BEGIN
    if (this.state.isFailed) return 'rollback'
    if (this.#pick(6) === 0) return this.#pick(4) === 0 ? 'rollback' : 'commit'
    return STATEMENTS[this.#pick(STATEMENTS.length)]?.(this.#pick) ?? 'commit'
  }

  async #query(text: string): Promise<unknown> {
    try {
      // A query with several statements returns an array of results, which has no `rows`.
      return (await this.#client.query(text)).rows ?? []
    } catch (error) {
      return codeOf(error)
    }
  }
}

describe('the interleaver compared with a real server', () => {
  const time = { nowUs: 0 }
  const counts = { completed: 0, waited: 0, deadlocks: 0, lost: 0 }
  let memory: PgliteMemory
  let run: QueryRunner
  let clients: readonly pg.Client[]
  let restore: () => void

  before(async () => {
    const connectionString = await freshPostgresUrl()
    clients = Array.from({ length: SESSIONS }, () => new pg.Client({ connectionString }))
    for (const client of clients) {
      await client.connect()
      await client.query(`set lock_timeout = ${LOCK_MS}`)
    }
    memory = await openPgliteMemory({ isExact: false })
    const context = new DatabaseContext('db', 1, time, undefined, () => memory.cancel())
    const runNow = createQueryRunner(memory, context, 1)
    run = (work, moment) => {
      // Advance the clock so that PostgreSQL's 10-second timers fire both between and during
      // statements.
      time.nowUs += 137_000
      return runNow(work, moment)
    }
    restore = installGlobals()
  })

  after(async () => {
    restore()
    await Promise.all(clients.map((client) => client.end()))
  })

  function createInterleaver(): Interleaver {
    run({ text: SCHEMA, params: undefined })
    return new Interleaver({
      run,
      nowUs: () => time.nowUs,
      isInTransaction: () => memory.isInTransaction,
      shouldYield: () => true,
      note: () => undefined,
    })
  }

  /** Repeats the step on the real server and asserts that the outcome is the same. */
  async function compare(
    interleaver: Interleaver,
    transaction: MirroredTransaction,
    outcome: AttemptOutcome,
    description: string,
  ): Promise<void> {
    if ('status' in outcome) {
      if (outcome.status === 'lost') {
        counts.lost += 1
        interleaver.end(transaction.state)
        await transaction.rollBack()
      } else if (interleaver.isWaiting(transaction.state)) {
        counts.waited += 1
        assert.ok(await transaction.waitsOnServer(), description)
      }
      return
    }
    const simulated = 'result' in outcome ? outcome.result.rows : codeOf(outcome.error)
    const reply = await transaction.runOnServer()
    // On a deadlock, the server reports only a lock timeout, because it never received the
    // statements that block the other transactions.
    counts[simulated === '40P01' ? 'deadlocks' : 'completed'] += 1
    assert.deepEqual(reply, simulated === '40P01' ? '55P03' : simulated, description)
  }

  test('interleavings-are-realistic: PostgreSQL returns the same result as the interleaver at every step', async () => {
    for (let schedule = 1; schedule <= SCHEDULES; schedule += 1) {
      const stream = new RandomStream(schedule, 'schedule')
      const pick: RandomInt = (below) => Math.floor(stream.float() * below)
      const interleaver = createInterleaver()
      await clients[0]?.query(SCHEMA)
      const transactions = clients.map((client) => new MirroredTransaction(client, pick))
      const history: string[] = []
      for (let step = 0; step < STEPS; step += 1) {
        const sessionIndex = pick(SESSIONS)
        const transaction = transactions[sessionIndex]
        assert.ok(transaction)
        const text = transaction.next
        const isControl = /^(?:begin|commit|rollback)/.test(text)
        const outcome = interleaver.attempt(transaction.state, {
          text,
          params: isControl ? undefined : [],
        })
        history.push(`${sessionIndex}: ${text}${'status' in outcome ? ` (${outcome.status})` : ''}`)
        await compare(
          interleaver,
          transaction,
          outcome,
          `schedule ${schedule}: ${history.slice(-15).join('; ')}`,
        )
      }
      for (const transaction of transactions) {
        interleaver.end(transaction.state)
        await transaction.rollBack()
      }
    }

    assert.ok(
      counts.completed > byLevel({ push: 500, full: 1_000 }) &&
        counts.waited > byLevel({ push: 25, full: 50 }) &&
        counts.deadlocks > 0,
      JSON.stringify(counts),
    )
    assert.ok(counts.lost < counts.completed / 50, JSON.stringify(counts))
  })
})

function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : error
}
