/**
 * Adapts the statements of a connection to Citus, without adding a round trip to a handler.
 *
 * Invariants:
 *   local-settings-reach-citus-workers: Citus forwards every SET LOCAL of a transaction to the workers, which includes
 *     its timeouts.
 *   writes-request-two-phase-commit: A read-write transaction asks for two-phase commit before the application's first
 *     statement. The triggers in `install.ts` would miss one that writes none of Holdfast's tables.
 *   citus-workers-know-the-tenant: The workers have the tenant of every statement that is confined to one. Citus does
 *     not forward `set_config`, so the application cannot use that function.
 *   scripts-are-sent-by-statement: The statements of a script are sent one by one, because Citus forwards the whole
 *     text of a query for many kinds of DDL.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import type { Connection, ConnectionPool, Statement } from '../../core/db/connection.ts'
import { qualify } from '../../core/db/framework-schema.ts'
import { runTogether } from '../../core/db/pooled-connection.ts'
import { sanitizeSql } from '../../core/db/statement-span.ts'
import { splitScript } from '../../core/db/migrations/sql-script.ts'
import { sqlTag } from '../../core/db/statement-tags.ts'
import { ENTER_TENANT_SQL, LEAVE_TENANT } from '../../core/transaction/tenant-statements.ts'
import type { Rows } from '../../core/model/executor.ts'
import { normalizeError } from './errors.ts'
import { TWO_PHASE_SETTING } from './install.ts'

/** Makes Citus forward each later SET LOCAL of the transaction to the workers. */
export const FORWARD_SETTINGS = `set local citus.propagate_set_commands = 'local'`

const prepared = (text: string): Statement => ({ text, params: [], isPlannedOnce: true })

/** Holdfast's statements outside a transaction write only its own tables. */
const SKIP_TWO_PHASE = prepared(`select set_config('${TWO_PHASE_SETTING}', 'on', true)`)

/** Citus logs in to a worker as the current role, so forwarding SET ROLE would only cost a round trip. */
const RESET_ROLE = prepared(`select set_config('role', null, true)`)

/** Matches the statements that neither change a setting nor restore an earlier one. */
const KEEPS_SETTINGS = /^\s*(?:select|insert|update|delete|merge|with)\b/i

/** Returns a pool whose connections follow the invariants above. */
export function withCitusStatements(pool: ConnectionPool): ConnectionPool {
  return {
    exclusive: pool.exclusive,
    isServer: pool.isServer === true,
    acquire: async (waitMsMax) => adapt(await pool.acquire(waitMsMax)),
    ...(pool.listen && { listen: pool.listen.bind(pool) }),
    ...(pool.openDedicated && { openDedicated: pool.openDedicated.bind(pool) }),
    ...(pool.usage && { usage: pool.usage.bind(pool) }),
    close: () => pool.close(),
  }
}

function adapt(connection: Connection): Connection {
  const rewriter = new Rewriter(connection.schema)
  return {
    schema: connection.schema,
    address: connection.address,
    query: (...args) => connection.query(...args),
    script: (text) => connection.script(text),
    release: (options) => connection.release(options),
    async runPipelined<Row>(statements: readonly Statement[], results: Rows<Row>[] = []) {
      const groups = rewriter.rewrite(statements)
      const sent = groups.flat()
      const all: Rows<Row>[] = []
      try {
        await runTogether(connection, sent, all)
        return results
      } catch (error) {
        rewriter.onFailure(sent.slice(all.length))
        const failed = sent[all.length]
        throw failed?.params === undefined ? explainInScript(error, failed) : normalizeError(error)
      } finally {
        let end = 0
        for (const { length } of groups) {
          const last = all[(end += length) - 1]
          if (last !== undefined) results.push(last)
        }
      }
    },
  }
}

/** A statement as it is sent. `before` is the text that precedes it in its script. */
type Sent = Statement & { readonly before?: string }

/** The state of one checkout of a connection. */
class Rewriter {
  readonly #useTwoPhase: Statement
  #access: 'none' | 'read-only' | 'read-write' = 'none'
  #hasAskedForTwoPhase = false
  #workersTenant: unknown

  constructor(schema: string | undefined) {
    this.#useTwoPhase = prepared(qualify('select hf.use_two_phase()', schema))
  }

  /** Returns what to send for each statement. The last of each group has that statement's result. */
  rewrite(statements: readonly Statement[]): readonly (readonly Sent[])[] {
    const groups = statements.map((each) => this.#rewrite(each))
    if (this.#access === 'none' && statements.some(isWrite)) groups[0]?.unshift(SKIP_TWO_PHASE)
    return groups
  }

  /** `unfinished` are the statement that has failed and those that the server has skipped. */
  onFailure(unfinished: readonly Statement[]): void {
    this.#workersTenant = undefined
    if (unfinished.includes(this.#useTwoPhase)) this.#hasAskedForTwoPhase = false
  }

  #rewrite(statement: Statement): Sent[] {
    const { text, params, isApplication = false } = statement
    if (text === LEAVE_TENANT.text) return [RESET_ROLE]
    if (!KEEPS_SETTINGS.test(text)) this.#workersTenant = undefined
    if (statement.isBegin === true) {
      this.#access = text.includes(' read only') ? 'read-only' : 'read-write'
      this.#hasAskedForTwoPhase = false
      return [{ ...statement, text: text.replace(/(?=; |$)/, `; ${FORWARD_SETTINGS}`) }]
    }
    if (params === undefined) return splitIntoStatements(statement)
    if (text === ENTER_TENANT_SQL)
      return [...this.#askForTwoPhase(), ...this.#forwardTenant(params[1]), statement]
    // SET TRANSACTION must precede every query.
    if (!isApplication || /^\s*set\s+transaction\b/i.test(text)) return [statement]
    assertNoSetConfig(text)
    return [...this.#askForTwoPhase(), statement]
  }

  #askForTwoPhase(): readonly Statement[] {
    if (this.#hasAskedForTwoPhase || this.#access !== 'read-write') return []
    this.#hasAskedForTwoPhase = true
    return [this.#useTwoPhase]
  }

  #forwardTenant(tenant: unknown): readonly Statement[] {
    if (tenant === this.#workersTenant) return []
    this.#workersTenant = tenant
    return [{ text: `set local holdfast.tenant = ${toLiteral(String(tenant))}`, params: [] }]
  }
}

function isWrite({ text, isStandalone }: Statement): boolean {
  if (isStandalone === true) return false
  return /\b(?:insert|update|delete)\b/.test(text) || text.includes(sqlTag('claim'))
}

/** SET takes no parameters. The result is ASCII, and means the same under every setting and encoding. */
function toLiteral(value: string): string {
  return `E'${value.replaceAll(/[^\w-]/gu, toEscape)}'`
}

function toEscape(character: string): string {
  return `\\U${(character.codePointAt(0) ?? 0).toString(16).padStart(8, '0')}`
}

function splitIntoStatements(script: Statement): Sent[] {
  const parts = splitScript(script.text)
  if (parts.length <= 1) return [script]
  return parts.map(({ text, start }) => ({ text, before: script.text.slice(0, start) }))
}

/** Makes an error's position refer to the whole script, and adds the hint with which Citus explains its limits. */
function explainInScript(error: unknown, failed: Sent | undefined): unknown {
  if (failed?.before === undefined || !isError(error)) return error
  // PostgreSQL counts characters from 1.
  const { position = 1, hint } = Object(error)
  return Object.assign(error, {
    position: String(Array.from(failed.before).length + Number(position)),
    message: hint === undefined ? error.message : `${error.message}. ${hint}`,
  })
}

function assertNoSetConfig(text: string): void {
  if (!/set_config/i.test(text) || !/\bset_config\b/i.test(sanitizeSql(text, Infinity))) return
  throw new HoldfastError('HF_DB_STATEMENT_FAILED', {
    detail: 'the statement calls set_config, whose value Citus does not send to its workers',
    fix: 'Use SET LOCAL, which Citus forwards.',
  })
}
