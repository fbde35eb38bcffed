/**
 * One engine for several sessions, on a real PostgreSQL in memory, with something to read and to write.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before } from 'node:test'
import { openPgliteMemory } from '../../packages/dev/src/pglite/index.ts'
import { DatabaseContext } from '../../packages/dev/src/sim/database/server-clock.ts'
import { Interleaver, type AttemptOutcome } from '../../packages/dev/src/sim/database/interleaver.ts'
import { type QueryRunner, createQueryRunner } from '../../packages/dev/src/sim/database/execute.ts'
import type { TransactionState, Query } from '../../packages/dev/src/sim/database/transaction-state.ts'
import { installGlobals } from '../../packages/dev/src/sim/patch/install.ts'

/** Opens it before the tests of a file, and makes it as it was after each. */
export class Ground {
  /** What the sessions believe to be the time. */
  readonly time = { nowUs: 0 }
  #postgres: Awaited<ReturnType<typeof openPgliteMemory>> | undefined
  #run: QueryRunner | undefined

  constructor() {
    const restores: (() => void)[] = []
    before(async () => {
      const memory = await openPgliteMemory({ isExact: false })
      this.#postgres = memory
      const actor = new DatabaseContext('db', 1, this.time, undefined, () => memory.cancel())
      this.#run = createQueryRunner(memory, actor, 1)
      restores.push(installGlobals())
      memory.script(`create schema hf; create table hf.inbox (id text primary key);
        create table account (id text primary key, cents int); insert into account values ('a', 100);
        create table entry (id serial); create table guest (seat int);
        create table seat (id int unique deferrable initially deferred)`)
    })
    after(() => restores.forEach((restore) => restore()))
    afterEach(() => this.#cleanUp())
  }

  /** Names of the transactions that PostgreSQL keeps. */
  get kept(): readonly unknown[] {
    return this.#open.query('select gid from pg_prepared_xacts', []).rows.map(({ gid }) => gid)
  }

  engine({ shouldYield = false }: { shouldYield?: boolean | (() => boolean) } = {}): Interleaver {
    assert.ok(this.#run)
    return new Interleaver({
      run: this.#run,
      nowUs: () => this.time.nowUs++,
      isInTransaction: () => this.#open.isInTransaction,
      shouldYield: () => (typeof shouldYield === 'boolean' ? shouldYield : shouldYield()),
      note: () => undefined,
    })
  }

  get #open(): Awaited<ReturnType<typeof openPgliteMemory>> {
    assert.ok(this.#postgres)
    return this.#postgres
  }

  #cleanUp(): void {
    if (this.#open.isInTransaction) this.#open.script('rollback')
    // What a test that fails leaves would let the next statement wait for ever.
    for (const name of this.kept) this.#open.script(`rollback prepared '${String(name)}'`)
    this.#open.script(`delete from hf.inbox; delete from guest; update account set cents = 100`)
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

/** Attempts it, and once more if it commits, which takes time. */
export function settled(engine: Interleaver, turn: TransactionState, work: Query): AttemptOutcome {
  const outcome = engine.attempt(turn, work)
  return 'status' in outcome && outcome.status === 'committing' ? engine.attempt(turn, work) : outcome
}
