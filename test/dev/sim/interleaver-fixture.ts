/**
 * Test fixture for the interleaver: an in-memory PostgreSQL with a few tables, and helpers that
 * build queries.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before } from 'node:test'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { DatabaseContext } from '../../../packages/dev/src/sim/database/server-clock.ts'
import type { AttemptOutcome } from '../../../packages/dev/src/sim/database/engine.ts'
import { Interleaver } from '../../../packages/dev/src/sim/database/interleaver.ts'
import {
  type QueryRunner,
  createQueryRunner,
} from '../../../packages/dev/src/sim/database/execute.ts'
import type { TransactionState } from '../../../packages/dev/src/sim/database/transaction-state.ts'
import { installGlobals } from '../../../packages/dev/src/sim/node/patch/install.ts'
import type { Query } from '../../../packages/dev/src/sim/database/postgres.ts'

/** Opens the database before the tests of a suite and resets it after each test. */
export class InterleaverFixture {
  /** The simulated clock. */
  readonly time = { nowUs: 0 }
  #postgres: Awaited<ReturnType<typeof openPgliteMemory>> | undefined
  #run: QueryRunner | undefined

  constructor() {
    const restores: (() => void)[] = []
    before(async () => {
      const memory = await openPgliteMemory({ isExact: false })
      this.#postgres = memory
      const context = new DatabaseContext('db', 1, this.time, undefined, () => memory.cancel())
      this.#run = createQueryRunner(memory, context, 1)
      restores.push(installGlobals())
      memory.script(`create schema hf; create table hf.inbox (id text primary key);
        create table account (id text primary key, cents int); insert into account values ('a', 100);
        create table entry (id serial); create table guest (seat int);
        create table seat (id int unique deferrable initially deferred)`)
    })
    after(() => restores.forEach((restore) => restore()))
    afterEach(() => this.#cleanUp())
  }

  /** The names of the prepared transactions in PostgreSQL. */
  get preparedTransactions(): readonly unknown[] {
    return this.#database.query('select gid from pg_prepared_xacts', []).rows.map(({ gid }) => gid)
  }

  createInterleaver({
    shouldYield = false,
  }: { shouldYield?: boolean | (() => boolean) } = {}): Interleaver {
    assert.ok(this.#run)
    return new Interleaver({
      run: this.#run,
      nowUs: () => this.time.nowUs++,
      isInTransaction: () => this.#database.isInTransaction,
      shouldYield: () => (typeof shouldYield === 'boolean' ? shouldYield : shouldYield()),
      note: () => undefined,
    })
  }

  get #database(): Awaited<ReturnType<typeof openPgliteMemory>> {
    assert.ok(this.#postgres)
    return this.#postgres
  }

  #cleanUp(): void {
    if (this.#database.isInTransaction) this.#database.script('rollback')
    // A prepared transaction left by a failed test would block the next statement forever.
    for (const name of this.preparedTransactions)
      this.#database.script(`rollback prepared '${String(name)}'`)
    this.#database.script(`delete from hf.inbox; delete from guest; update account set cents = 100`)
  }
}

export const READ: Query = query(`select cents from account where id = 'a'`)

export function write(to: number): Query {
  return query(`update account set cents = ${to} where id = 'a' returning cents`)
}

export function script(text: string): Query {
  return { text, params: undefined }
}

export function query(text: string): Query {
  return { text, params: [] }
}

export function cents(outcome: AttemptOutcome): unknown {
  return 'result' in outcome ? outcome.result.rows[0]?.['cents'] : outcome
}

/** Attempts a query, and attempts it again if the first attempt started a commit. */
export function attemptAndCommit(
  interleaver: Interleaver,
  transaction: TransactionState,
  work: Query,
): AttemptOutcome {
  const outcome = interleaver.attempt(transaction, work)
  return 'status' in outcome && outcome.status === 'committing'
    ? interleaver.attempt(transaction, work)
    : outcome
}
