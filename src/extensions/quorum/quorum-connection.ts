/**
 * A connection for one write, whose commit succeeds only if the synchronous standbys have it.
 *
 * Invariants:
 *   commits-are-checked-for-quorum: Every commit is directly preceded by `REQUIRE_QUORUM` and followed by
 *     `CONFIRM_QUORUM`.
 *   failure-after-commit-is-unknown: Any failure after COMMIT has succeeded has an unknown effect.
 *   abandoned-connections-send-nothing: An abandoned connection is closed at once and sends nothing more.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { RowMode, Rows } from '../../core/model/executor.ts'
import type { Connection, Statement } from '../../core/db/connection.ts'
import { runTogether } from '../../core/db/pooled-connection.ts'
import { NOT_CONFIGURED, noQuorumError, type QuorumGate } from './quorum-gate.ts'
import { CONFIRM_QUORUM, REQUIRE_QUORUM } from '../../core/db/quorum-sql.ts'
import { databaseError } from '../../core/db/sqlstate.ts'

const BEGIN: Statement = { text: 'begin isolation level read committed', isBegin: true }
const REQUIRE: Statement = { text: REQUIRE_QUORUM, params: [], isPlannedOnce: true }
const COMMIT: Statement = { text: 'commit', params: [], isPlannedOnce: true }

/** Wraps a connection from `acquire` until `release`. */
export class QuorumConnection implements Connection {
  readonly schema: string | undefined
  readonly address: string | undefined
  readonly hasLoadedCitus: boolean | undefined
  readonly #connection: Connection
  readonly #gate: QuorumGate
  readonly #removeWriter: () => void
  #hasBegun = false
  #isCommitSent = false
  #abandonment: HoldfastError | undefined
  #rejectRunning: ((error: HoldfastError) => void) | undefined

  constructor(connection: Connection, gate: QuorumGate) {
    this.schema = connection.schema
    this.address = connection.address
    this.hasLoadedCitus = connection.hasLoadedCitus
    this.#connection = connection
    this.#gate = gate
    this.#removeWriter = gate.addWriter((reason) => this.#abandon(reason))
  }

  async query<Row>(
    text: string,
    params: readonly unknown[] = [],
    rowMode?: RowMode,
    isApplication?: boolean,
  ): Promise<Rows<Row>> {
    const [rows] = await this.runPipelined<Row>([{ text, params, rowMode, isApplication }])
    return rows ?? { rows: [], rowCount: 0 }
  }

  async script(text: string): Promise<void> {
    await this.#unlessAbandoned(() => this.#connection.script(text))
  }

  async runPipelined<Row>(
    statements: readonly Statement[],
    results?: Rows<Row>[],
  ): Promise<readonly Rows<Row>[]> {
    this.#hasBegun ||= /^begin\b/.test(statements[0]?.text ?? '')
    if (!this.#hasBegun) return (await this.#commit<Row>([BEGIN, ...statements])).slice(1, -1)
    if (statements.at(-1)?.text === COMMIT.text)
      return this.#commit(statements.slice(0, -1), results)
    return this.#send(statements, results)
  }

  release(options: { readonly broken: boolean }): void {
    this.#removeWriter()
    if (this.#abandonment === undefined) this.#connection.release(options)
  }

  /** Runs the statements and commits. Returns their rows, followed by one empty result. */
  async #commit<Row>(
    statements: readonly Statement[],
    completed?: Rows<Row>[],
  ): Promise<readonly Rows<Row>[]> {
    const stopWatching = this.#gate.watchCommit()
    this.#isCommitSent = true
    try {
      const results = await this.#send<Row>([...statements, REQUIRE, COMMIT], completed)
      await this.#confirm()
      return results.slice(0, -1)
    } catch (error) {
      this.#closeGateIfRejected(error)
      throw error
    } finally {
      stopWatching()
    }
  }

  #closeGateIfRejected(error: unknown): void {
    if (error instanceof HoldfastError || databaseError(error).code !== 'HF_DB_NO_QUORUM') return
    // This connection is still needed for the rollback, which shows that nothing was committed.
    this.#removeWriter()
    this.#gate.close(NOT_CONFIGURED)
  }

  /**
   * This is a round trip of its own, so that its failure is not taken for a rejected COMMIT
   * (failure-after-commit-is-unknown).
   */
  async #confirm(): Promise<void> {
    const [result] = await this.#send([{ text: CONFIRM_QUORUM, params: [] }]).catch(
      (cause: unknown) => {
        const detail = 'the transaction was committed, but its replication could not be confirmed'
        throw new HoldfastError('HF_DB_COMMIT_UNKNOWN', { detail, cause })
      },
    )
    if (result?.rows.length === 1) return
    this.#gate.close(NOT_CONFIGURED)
    throw noQuorumError(NOT_CONFIGURED, 'unknown')
  }

  #send<Row>(
    statements: readonly Statement[],
    results?: Rows<Row>[],
  ): Promise<readonly Rows<Row>[]> {
    return this.#unlessAbandoned(() => runTogether(this.#connection, statements, results))
  }

  #unlessAbandoned<T>(send: () => Promise<T>): Promise<T> {
    if (this.#abandonment !== undefined) return Promise.reject(this.#abandonment)
    return new Promise((resolve, reject) => {
      this.#rejectRunning = reject
      send().then(resolve, reject)
    })
  }

  #abandon(reason: string): void {
    this.#removeWriter()
    this.#abandonment = noQuorumError(reason, this.#isCommitSent ? 'unknown' : 'none')
    this.#rejectRunning?.(this.#abandonment)
    this.#connection.release({ broken: true })
  }
}
