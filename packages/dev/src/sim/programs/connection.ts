/**
 * What `pg` takes for its connection to a server: a session of the simulated one.
 *
 * Intuition: `pg` tells its connection what to send and hears from it, message by message, what came back. So
 * everything that programs rely on (queues, pools, events, timeouts, the shape of a result) is done by `pg`
 * itself, and nothing of it has to be imitated.
 *
 * Invariants:
 *   C1. A session that goes back in good order ends with no transaction open; else that is a mistake, and named.
 *   C2. An error of the server's is told as one; whatever else fails means that the connection is lost, which
 *       `pg` tells each statement, and the client's listeners of `error`.
 */
import { EventEmitter } from 'node:events'
import type { Texts } from '../database/postgres.ts'
import type { TextConnection } from '../database/session.ts'
import { ConnectionLost } from '../database/statement.ts'
import { driver } from '../patch/pg-driver.ts'
import type { Household } from './process-environment.ts'

/** A wait that the program does not bound: the longest that a timer knows, in ms. */
const WAIT_MS_MAX = 2_147_483_647

/** Parameters, as `pg` hands them over. */
interface Binding {
  readonly statement?: string
  readonly values?: readonly unknown[]
  readonly valueMapper: (value: unknown) => unknown
}

/** What is left to send once it was sent, or where `pg` could make nothing of the parameters. */
const NOTHING: { readonly text: string; readonly params: readonly unknown[] } = {
  text: '',
  params: [],
}

/** One connection. The names of its members are those that `pg` calls. */
export class Connection extends EventEmitter {
  readonly parsedStatements: Readonly<Record<string, string>> = {}
  readonly submittedNamedStatements: Readonly<Record<string, string>> = {}
  readonly stream: { readonly destroy: (error?: Error) => void } = {
    destroy: (error) => {
      if (error !== undefined && !this.#isOver) this.emit('error', error)
      this.end()
    },
  }
  /** So that `pg` ends it in any case. */
  readonly _connecting = true
  /** True once its pool has it back in good order. */
  isReturned = false
  readonly #household: Household
  readonly #texts = new Map<string | undefined, string>()
  #bound = NOTHING
  #session: TextConnection | undefined
  #underWay = 0
  #isOver = false

  constructor(household: Household) {
    super()
    this.#household = household
  }

  connect(_port: number, host?: string): void {
    this.#household
      .connectionsTo(host)
      .acquire(WAIT_MS_MAX)
      .then(
        (session) => this.#opened(session),
        (error: unknown) => this.emit('error', error),
      )
  }

  /** Statements without parameters, of which there may be several. */
  query(text: string): void {
    // One alone is prepared, which is much faster and has the same answer.
    void this.#ask(text, /;\s*\S/.test(text) ? undefined : [])
  }

  parse({ name, text }: { readonly name?: string; readonly text: string }): void {
    this.#texts.set(name, text)
  }

  bind({ statement, values = [], valueMapper }: Binding): void {
    const text = this.#texts.get(statement) ?? ''
    this.#bound = { text, params: values.map((value) => valueMapper(value)) }
  }

  describe(): void {}

  execute(): void {}

  close(): void {}

  sync(): void {
    const { text, params } = this.#bound
    this.#bound = NOTHING
    void this.#ask(text, params)
  }

  ref(): void {}

  unref(): void {}

  end(): void {
    if (this.#isOver) return
    // Whoever hangs up in the middle of a transaction knows that it is undone.
    this.#session?.release({ broken: !this.isReturned })
    this.#lost()
  }

  /** True while something is to be answered. Afterwards it emits `quiet`. */
  get isBusy(): boolean {
    return !this.#isOver && this.#underWay > 0
  }

  async #opened(session: TextConnection): Promise<void> {
    if (this.#isOver) return session.release({ broken: true })
    this.#session = session
    this.emit('readyForQuery', {})
    await session.broken
    // Whoever waits for an answer hears of it in its place.
    if (this.#underWay === 0) this.#lost()
  }

  async #ask(text: string, params: readonly unknown[] | undefined): Promise<void> {
    this.#underWay += 1
    const [answer] = await Promise.allSettled([this.#session?.texts(text, params)])
    if (this.#isOver) return
    if (answer.status === 'fulfilled')
      for (const result of answer.value ?? []) this.#tell(text, result)
    else if (answer.reason instanceof driver.DatabaseError) this.emit('errorMessage', answer.reason)
    else {
      // `pg` has words of its own for a connection that ends, which would hide these.
      if (answer.reason instanceof ConnectionLost && answer.reason.isOfLimit)
        this.emit('error', answer.reason)
      return this.#lost()
    }
    this.emit('readyForQuery', {})
    // By now `pg` has sent what stood next in its queue, if anything did.
    this.#underWay -= 1
    if (this.#underWay === 0) this.emit('quiet')
  }

  #tell(text: string, { columns = [], rows, tag }: Texts): void {
    const fields = columns.map(({ name, type }) => ({ name, dataTypeID: type }))
    if (fields.length > 0) this.emit('rowDescription', { fields })
    for (const row of rows) this.emit('dataRow', { fields: row })
    // What only opens a transaction or steers it may be answered before PostgreSQL has heard of it.
    const command = tag ?? /\w+/.exec(text)?.[0].toUpperCase()
    if (command) this.emit('commandComplete', { text: command })
  }

  #lost(): void {
    if (this.#isOver) return
    this.#isOver = true
    // Not at once: `pg` begins to listen for it after it has hung up.
    void Promise.resolve()
      .then(() => this.emit('end'))
      .then(() => this.emit('quiet'))
  }
}
