/**
 * A read replica: a copy of a database that can only be read, and that lags behind now and then.
 *
 * Intuition: while all is well it shows what the primary has committed. When it falls behind, a picture of
 * that moment is taken, and until it has caught up everybody reads the picture: whoever wrote on the primary
 * and reads here does not find what he wrote.
 *
 * Invariants:
 *   R1. A statement sees what the primary had committed at one moment, which is at most the lag ago.
 *   R2. Nothing can be written here (SQLSTATE 25006), and reading changes nothing on the primary.
 *   R3. Once it has caught up, everything that was committed is there.
 *
 * Limit: each statement sees a moment of its own, also within a transaction.
 */
import {
  type Duration,
  durationMs,
  HoldfastError,
  type Rows,
  type RowShape,
} from 'holdfast/internal'
import { type Actor, never, runAs } from '../current-process.ts'
import type { Schedule } from '../time/scheduler.ts'
import { DatabaseActor } from './server-clock.ts'
import type { Outcome } from './interleaver.ts'
import { type Answer, answerOf, type Work } from './transaction-state.ts'
import type { Kept, Postgres } from './postgres.ts'
import type { DatabaseServer } from './server.ts'
import { type TextConnection, type TextConnections, textsOf } from './session.ts'
import { ConnectionLost } from './statement.ts'

/** What a scenario says of a replica. */
export interface ReplicaOf {
  /** The database that it copies, by name. */
  readonly of: string
  /** How long it may stand still at most. */
  readonly lag: Duration
}

/** A primary, and the engine that both live on. */
export interface Primary {
  readonly server: DatabaseServer
  readonly postgres: Postgres
}

/** One statement's way to the replica, and back, in µs. */
const HALF_TRIP_US = 300

/** How long a statement waits for the primary to be between two transactions: each time, and in all, in µs. */
const MOMENT_US = 1_000
const WAIT_US_MAX = 5_000_000

/** What only says how a transaction goes on: there is none. */
const CONTROL = /^\s*(?:begin|start|set|savepoint|release|commit|end|rollback|abort)\b/i

const NOTHING: Answer = { rows: [], rowCount: 0 }

/** The replicas that a scenario declares, by host. @throws HF_CONFIG_INVALID if there is no such database */
export function replicasOf(
  declared: Readonly<Record<string, ReplicaOf>>,
  ground: {
    readonly seed: number
    readonly schedule: Schedule
    readonly primaries: ReadonlyMap<string, Primary>
  },
): readonly Replica[] {
  return Object.entries(declared).map(([host, { of, lag }]) => {
    const primary = ground.primaries.get(of)
    if (primary !== undefined) return new Replica(host, durationMs(lag), { ...ground, ...primary })
    const known = [...ground.primaries.keys()].join(', ')
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the replica '${host}' is one of '${of}', and no database is called so; there are ${known}`,
    })
  })
}

/** One read replica. */
export class Replica {
  /** The host that a connection string names. */
  readonly name: string
  /** How long it stands still at most, in ms. */
  readonly lagMsMax: number
  readonly #schedule: Schedule
  readonly #primary: Primary
  readonly #actor: DatabaseActor
  /** What it shows while it lags, and how many commits the primary had then. */
  #past: { readonly kept: Kept; readonly commits: number } | undefined
  #isBehind = false
  #statements = 0

  constructor(
    name: string,
    lagMsMax: number,
    {
      seed,
      schedule,
      ...primary
    }: Primary & { readonly seed: number; readonly schedule: Schedule },
  ) {
    this.name = name
    this.lagMsMax = lagMsMax
    this.#schedule = schedule
    this.#primary = primary
    this.#actor = new DatabaseActor(`db:${name}`, seed, schedule)
  }

  /** Stands still for so long. */
  fallBehind(forMs: number): void {
    if (this.#isBehind) return
    this.#isBehind = true
    const { server, postgres } = this.#primary
    this.#atRest('falls behind', WAIT_US_MAX, async (isAtRest) => {
      if (isAtRest) {
        const kept = await runAs(this.#actor, async () => postgres.keep([]))
        this.#past = { kept, commits: server.commits }
      }
      const catchUp = (): void => {
        this.#past = undefined
        this.#isBehind = false
      }
      this.#schedule.at({ afterUs: forMs * 1_000, label: `${this.name} catches up`, run: catchUp })
    })
  }

  /** Its connections, for one process. */
  connectionsOf(client: Actor): TextConnections {
    const connection: TextConnection = {
      query: async <Row>(text: string, params: readonly unknown[] = [], shape?: RowShape) =>
        // What a row is, is the caller's claim about its own statement, as with every driver.
        (await this.#ask(client, { text, params, shape })) as Rows<Row>,
      texts: async (text, params) =>
        textsOf({ params }, await this.#ask(client, { text, params, shape: 'texts' })),
      script: async (text) => {
        await this.#ask(client, { text, params: undefined })
      },
      release: () => {},
      broken: never(),
    }
    return { exclusive: false, acquire: async () => connection, close: async () => {} }
  }

  #ask(client: Actor, work: Work): Promise<Answer> {
    if (client.isDead) return never()
    const { promise, resolve, reject } = Promise.withResolvers<Answer>()
    const ordinal = this.#statements++
    this.#atRest(`reads #${ordinal}`, WAIT_US_MAX, async (isAtRest) => {
      const outcome = isAtRest ? await this.#read(work) : { error: new ConnectionLost() }
      const run = (): void => ('error' in outcome ? reject(outcome.error) : resolve(outcome.answer))
      const label = `reply ${this.name}#${ordinal}`
      this.#schedule.at({ afterUs: HALF_TRIP_US, actor: client, label, run })
    })
    return promise
  }

  /** Runs `work` once the primary is between two transactions, or with `false` after `leftUs`. */
  #atRest(what: string, leftUs: number, work: (isAtRest: boolean) => Promise<void>): void {
    const run = async (): Promise<void> => {
      const isAtRest = this.#primary.server.comesToRest()
      if (isAtRest || leftUs <= 0) await work(isAtRest)
      else this.#atRest(what, leftUs - MOMENT_US, work)
    }
    const afterUs = leftUs === WAIT_US_MAX ? HALF_TRIP_US : MOMENT_US
    this.#schedule.at({ afterUs, label: `${this.name} ${what}`, run })
  }

  /** Reads the picture if there is one and it shows something else than the primary. */
  async #read(work: Work): Promise<Exclude<Outcome, { readonly not: unknown }>> {
    if (CONTROL.test(work.text)) return { answer: NOTHING }
    const { server, postgres } = this.#primary
    const past = this.#past
    return runAs(this.#actor, async () => {
      this.#actor.begin()
      if (past === undefined || past.commits === server.commits) return readOnly(postgres, work)
      const present = await postgres.keep([])
      await postgres.restore(past.kept)
      const outcome = readOnly(postgres, work)
      await postgres.restore(present)
      this.#schedule.note(this.#actor.name, 'sql', 'reads the past')
      return outcome
    })
  }
}

function readOnly(postgres: Postgres, work: Work): Exclude<Outcome, { readonly not: unknown }> {
  postgres.script('begin transaction read only')
  try {
    return { answer: answerOf(postgres, work) }
  } catch (error) {
    return { error }
  } finally {
    postgres.script('rollback')
  }
}
