/**
 * One session of a simulated database server: a process's turn at it.
 *
 * Invariants:
 *   S1. Statements of one session take effect in the order in which they were sent.
 *   S2. Once the session has ended, nothing that was sent over it takes effect any more, but perhaps
 *       the one statement that was under way at that moment (which `cutOff` gives to the server), and what
 *       was sent together with it.
 */
import type { Rows, RowShape, Connection, Connections } from 'holdfast/internal'
import { never } from '../current-process.ts'
import type { Incarnation } from '../process/process.ts'
import type { Texts } from './postgres.ts'
import type { DatabaseServer } from './server.ts'
import type { Statement } from './statement.ts'
import { Turn, type Work } from './transaction-state.ts'

const NOTHING: Rows<unknown> = { rows: [], rowCount: 0 }

type Phase =
  | { readonly is: 'waiting' }
  | { readonly is: 'open' }
  | { readonly is: 'ended'; readonly because: Error | 'released' }

/** A connection that also gives rows as the server writes them. */
export interface TextConnection extends Connection {
  /** What a statement gives; without parameters, there may be several. */
  texts(text: string, params: readonly unknown[] | undefined): Promise<readonly Texts[]>
  /** Settled once the connection is lost. */
  readonly broken: Promise<void>
}

/** Reads the answer to a statement of which the shape is `texts`. */
export function textsOf({ params }: Pick<Work, 'params'>, answer: Rows<unknown>): readonly Texts[] {
  // That is what the shape asks for: the rows of a script are what each of its statements gave.
  return (params === undefined ? answer.rows : [answer]) as readonly Texts[]
}

/** A server's connections, for one process. */
export interface TextConnections extends Connections {
  acquire(waitMsMax: number): Promise<TextConnection>
}

/** A connection as its client has it, and what the server knows of it. */
export class Session implements TextConnection {
  readonly client: Incarnation
  readonly turn: Turn = new Turn()
  /** True once its transaction said something that may have changed a table of the user's. */
  mayHaveChanged = false
  /** True if its process lends it on, as `pg` does. */
  readonly isLentOn: boolean
  openedAtUs = 0
  /** Absent where the server is one that takes statements one by one. */
  readonly together?: NonNullable<Connection['together']>
  readonly #server: DatabaseServer
  readonly #opened: (connection: TextConnection) => void
  readonly #underWay: Statement[] = []
  readonly #broken = Promise.withResolvers<void>()
  #phase: Phase = { is: 'waiting' }
  #busyUntilUs = 0

  constructor(
    server: DatabaseServer,
    client: Incarnation,
    opened: (connection: TextConnection) => void,
    { isLentOn }: { readonly isLentOn: boolean },
  ) {
    this.#server = server
    this.client = client
    this.isLentOn = isLentOn
    this.#opened = opened
    const fly: Session['together'] = async (statements) => this.#fly(statements.map(workOf))
    if (server.isPipelined) this.together = fly
  }

  /** It is this session's turn. One that broke meanwhile stays broken, as its client will hear. */
  open(): void {
    if (this.#phase.is === 'waiting') this.#phase = { is: 'open' }
    this.#opened(this)
  }

  async query<Row = Record<string, unknown>>(
    text: string,
    params: readonly unknown[] = [],
    shape?: RowShape,
  ): Promise<Rows<Row>> {
    // What a row is, is the caller's claim about its own statement, as with every driver.
    return (await this.#send({ text, params, shape })) as Rows<Row>
  }

  async texts(text: string, params: readonly unknown[] | undefined): Promise<readonly Texts[]> {
    return textsOf({ params }, await this.#send({ text, params, shape: 'texts' }))
  }

  get broken(): Promise<void> {
    return this.#broken.promise
  }

  async script(text: string): Promise<void> {
    await this.#send({ text, params: undefined })
  }

  release({ broken }: { readonly broken: boolean }): void {
    if (this.client.isDead || this.#phase.is !== 'open') return
    if (this.isLentOn && !broken && this.turn.state !== 'none')
      return this.client.failed(new Error('a connection is given back with its transaction open'))
    // A server rolls back what a session left open, whether it ended well or not.
    this.#server.end(this)
  }

  /** When the next statement can reach the server, if its way there takes `tripUs`. */
  busyUntil(nowUs: number, tripUs: number): number {
    return Math.max(nowUs, this.#busyUntilUs) + tripUs
  }

  /** Remembers a statement that left, and when its reply will be back. */
  sent(statement: Statement, backAtUs: number): void {
    this.#underWay.push(statement)
    this.#busyUntilUs = backAtUs
  }

  /** True while the statement, which has reached the server, is still to be executed. */
  awaits(statement: Statement): boolean {
    return this.#phase.is === 'open' && this.#underWay.includes(statement)
  }

  /** True if it is this statement's turn within the session. */
  isNext(statement: Statement): boolean {
    return this.#underWay[0] === statement
  }

  /** What was sent together with a statement that succeeded is at the head. */
  goesOnWith(statement: Statement): void {
    this.#underWay.unshift(statement)
  }

  /** The statement at the head is executed now. */
  took(): void {
    this.#underWay.shift()
  }

  /** It could not be executed after all. */
  putBack(statement: Statement): void {
    this.#underWay.unshift(statement)
  }

  /** Ends the session and gives what was under way at that moment. */
  cutOff(): Statement | undefined {
    const [next] = this.#underWay
    if (this.#phase.is !== 'ended') this.#phase = { is: 'ended', because: 'released' }
    const cutOff = this.#underWay.splice(0)
    // The dead hear of nothing.
    if (!this.client.isDead) for (const statement of cutOff) statement.reject(released())
    return next
  }

  /** The connection broke: whatever else is sent over it fails with this error. */
  lost(error: Error): void {
    for (const statement of this.#underWay.splice(0)) statement.reject(error)
    this.#phase = { is: 'ended', because: error }
    this.#broken.resolve()
  }

  async #send(work: Work): Promise<Rows<unknown>> {
    const [rows = NOTHING] = await this.#fly<unknown>([work])
    return rows
  }

  /** Sends all of them in one trip. */
  #fly<Row>(works: readonly Work[]): Promise<readonly Rows<Row>[]> {
    if (this.client.isDead) return never()
    const phase = this.#phase
    if (phase.is === 'ended') {
      return Promise.reject(phase.because === 'released' ? released() : phase.because)
    }
    const { promise, resolve, reject } = Promise.withResolvers<readonly Rows<Row>[]>()
    const landed: Rows<Row>[] = []
    const answered = (answer: Rows<unknown>): void => {
      // What a row is, is the caller's claim about its own statement, as with every driver.
      landed.push(answer as Rows<Row>)
      if (landed.length === works.length) resolve(landed)
    }
    const first = works.reduceRight<Statement | undefined>(
      (next, work) => ({ ...work, next, resolve: answered, reject }),
      undefined,
    )
    if (first === undefined) resolve(landed)
    else this.#server.send(this, first)
    return promise
  }
}

function workOf({ text, params, shape }: Pick<Work, 'text' | 'shape'> & Partial<Work>): Work {
  return { text, params, shape }
}

function released(): Error {
  return new Error('the connection was given back before the statement ended')
}
