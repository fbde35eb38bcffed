/**
 * E2: whatever the simulation's one session shows to several transactions, PostgreSQL shows, too.
 *
 * Method: transactions of drawn statements take turns in a drawn order. Each statement that the engine
 * executes is executed by a session of a real server, at once and with the same answer; each that has to
 * wait for a lock in the one has to wait for it in the other.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import pg from 'pg'
import { openPgliteMemory, type PgliteMemory } from '../../packages/dev/src/pglite/in-memory.ts'
import { RandomStream } from '../../packages/dev/src/sim/prng.ts'
import { DatabaseContext } from '../../packages/dev/src/sim/database/server-clock.ts'
import { Interleaver, type AttemptOutcome } from '../../packages/dev/src/sim/database/interleaver.ts'
import { type QueryRunner, createQueryRunner } from '../../packages/dev/src/sim/database/execute.ts'
import { TransactionState } from '../../packages/dev/src/sim/database/transaction-state.ts'
import { installGlobals } from '../../packages/dev/src/sim/patch/install.ts'
import { freshPostgresUrl } from '../support/databases.ts'

const SCHEMA = `
  drop table if exists entry, name, account;
  create table account (id int primary key, cents int not null);
  create table entry (id serial primary key, account int not null references account, cents int not null);
  create table name (name text unique);
  insert into account select id, 100 from generate_series(1, 3) as id`

const SESSIONS = 3
const SCHEDULES = 60
const STEPS = 60

/** How long a statement of the real server may take before it is held to wait for a lock, in ms. */
const LOCK_MS = 25

type Pick = (below: number) => number

/** How transactions begin: one is told its isolation only afterwards. */
const BEGIN = 'begin'
const REPEATABLE = 'isolation level repeatable read'
const BEGINS: readonly string[] = [
  BEGIN,
  `begin ${REPEATABLE}`,
  `begin; set transaction ${REPEATABLE}`,
]

/** What people write between BEGIN and COMMIT. */
const STATEMENTS: readonly ((pick: Pick) => string)[] = [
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
  // What no answer shows may be newer after a wait for a lock, as if the statement had come later.
  () =>
    `insert into entry (account, cents) select id, cents from account where cents > 90 returning cents`,
]

/** One transaction, in the engine and on the real server. */
class Pair {
  readonly turn = new TransactionState()
  readonly #client: pg.Client
  readonly #pick: Pick
  #isOpen = false
  /** What comes next; the same as before if that could not be executed. */
  next = BEGIN

  constructor(client: pg.Client, pick: Pick) {
    this.#client = client
    this.#pick = pick
  }

  /** What the server says to the same statement. */
  async reply(): Promise<unknown> {
    const reply = await this.#ask(this.next)
    this.#isOpen =
      this.next.startsWith(BEGIN) || (this.#isOpen && !/^(?:commit|rollback)/.test(this.next))
    this.next = this.#drawn()
    return reply
  }

  /** True if the statement has to wait there, too. Afterwards it is as if it had not been sent. */
  async waits(): Promise<boolean> {
    if (this.#isOpen) await this.#ask('savepoint before')
    const reply = await this.#ask(this.next)
    if (this.#isOpen) await this.#ask('rollback to before')
    return reply === '55P03'
  }

  async rollBack(): Promise<void> {
    await this.#ask('rollback')
    this.#isOpen = false
    this.next = BEGIN
  }

  #drawn(): string {
    if (!this.#isOpen) return BEGINS[this.#pick(BEGINS.length)] ?? BEGIN
    if (this.turn.isFailed) return 'rollback'
    if (this.#pick(6) === 0) return this.#pick(4) === 0 ? 'rollback' : 'commit'
    return STATEMENTS[this.#pick(STATEMENTS.length)]?.(this.#pick) ?? 'commit'
  }

  async #ask(text: string): Promise<unknown> {
    try {
      // Of several statements there are several results, and none has any rows.
      return (await this.#client.query(text)).rows ?? []
    } catch (error) {
      return codeOf(error)
    }
  }
}

describe('transactions on one session and on many', () => {
  const time = { nowUs: 0 }
  const seen = { answered: 0, waited: 0, deadlocks: 0, lost: 0 }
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
    const actor = new DatabaseContext('db', 1, time, undefined, () => memory.cancel())
    const runNow = createQueryRunner(memory, actor, 1)
    run = (work, moment) => {
      // So that PostgreSQL's own alarms, 10 s ahead, come due between statements, and during them.
      time.nowUs += 137_000
      return runNow(work, moment)
    }
    restore = installGlobals()
  })

  after(async () => {
    restore()
    await Promise.all(clients.map((client) => client.end()))
  })

  function freshEngine(): Interleaver {
    run({ text: SCHEMA, params: undefined })
    return new Interleaver({
      run,
      nowUs: () => time.nowUs,
      isInTransaction: () => memory.isInTransaction,
      shouldYield: () => true,
      note: () => undefined,
    })
  }

  /** The same on the real server, where it must come to the same. */
  async function compare(
    engine: Interleaver,
    pair: Pair,
    outcome: AttemptOutcome,
    place: string,
  ): Promise<void> {
    if ('status' in outcome) {
      if (outcome.status === 'lost') {
        seen.lost += 1
        engine.end(pair.turn)
        await pair.rollBack()
      } else if (engine.isWaiting(pair.turn)) {
        seen.waited += 1
        assert.ok(await pair.waits(), place)
      }
      return
    }
    const ours = 'result' in outcome ? outcome.result.rows : codeOf(outcome.error)
    const reply = await pair.reply()
    // Of a deadlock the server hears half: the statements of the others were not sent to it.
    seen[ours === '40P01' ? 'deadlocks' : 'answered'] += 1
    assert.deepEqual(reply, ours === '40P01' ? '55P03' : ours, place)
  }

  test('E2: what the engine answers, PostgreSQL answers at the same moment', async () => {
    for (let schedule = 1; schedule <= SCHEDULES; schedule += 1) {
      const stream = new RandomStream(schedule, 'schedule')
      const pick: Pick = (below) => Math.floor(stream.float() * below)
      const engine = freshEngine()
      await clients[0]?.query(SCHEMA)
      const pairs = clients.map((client) => new Pair(client, pick))
      const said: string[] = []
      for (let step = 0; step < STEPS; step += 1) {
        const who = pick(SESSIONS)
        const pair = pairs[who]
        assert.ok(pair)
        const text = pair.next
        const isControl = /^(?:begin|commit|rollback)/.test(text)
        const outcome = engine.attempt(pair.turn, { text, params: isControl ? undefined : [] })
        said.push(`${who}: ${text}${'status' in outcome ? ` (${outcome.status})` : ''}`)
        await compare(engine, pair, outcome, `schedule ${schedule}: ${said.slice(-15).join('; ')}`)
      }
      for (const pair of pairs) {
        engine.end(pair.turn)
        await pair.rollBack()
      }
    }

    assert.ok(seen.answered > 1_000 && seen.waited > 50 && seen.deadlocks > 0, JSON.stringify(seen))
    assert.ok(seen.lost < seen.answered / 50, JSON.stringify(seen))
  })
})

function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : error
}
