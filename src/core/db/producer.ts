/**
 * Adds work in the application's own transaction with one statement (ADR 0118).
 *
 * Such a write must also find Holdfast's schema and wake the workers. Both become a condition of the statement: it
 * confirms the schema that the same client has found before, and requests a notification (`tables/producers.ts`).
 *
 * Invariants:
 *   server-confirms-remembered-schema: A remembered schema is used only if the server confirms it. Otherwise the
 *     statement writes nothing, and is repeated after a lookup.
 */
import type { Rows } from '../model/executor.ts'
import type { Executor } from './connection.ts'
import { findErasureFence } from './erasure-fence.ts'
import { DEFAULT_SCHEMA, qualify } from './framework-schema.ts'
import { findSchema, forgetSchema, recallSchema } from './schema-lookup.ts'

/** Says whose tables a call needs. Without a `service`, those are the client's own. */
export interface WantedTables {
  readonly service: string | undefined
  /** The name of the job whose workers are notified. */
  readonly job?: string
}

/**
 * The SQL condition that a `Producer` replaces. With any other executor, it is true. Its statement must be safe to
 * repeat whenever it reports no rows.
 */
export const PRODUCER_CONDITION = `'producer' is not null`

/** The payload for a change of existing work, such as a cancellation or a repair. It can affect any name. */
export const ANY_CHANGE = '*'

function withErasureFence(
  text: string,
  params: readonly unknown[],
): readonly [text: string, params: readonly unknown[]] {
  const fence = findErasureFence(params.length)
  if (fence === undefined) return [text, params]
  const fenced = text.replace(PRODUCER_CONDITION, (found) => `${fence.condition} and ${found}`)
  return [fenced, [...params, ...fence.params]]
}

/** Runs Holdfast's statements for one call of the application. */
export class Producer implements Executor {
  readonly '~schema': string = DEFAULT_SCHEMA
  readonly #executor: Executor
  readonly #wanted: WantedTables
  readonly #channel: string
  #schema: string | undefined
  #hasNotified = false

  /** The payload of the notification on `channel` is `wanted.job`, or else empty. */
  constructor(executor: Executor, wanted: WantedTables, channel: string) {
    this.#executor = executor
    this.#wanted = wanted
    this.#channel = channel
  }

  async query<Row>(text: string, params: readonly unknown[] = []): Promise<Rows<Row>> {
    if (text.includes(PRODUCER_CONDITION))
      return this.#write(...withErasureFence(text, params), this.#wanted.job ?? '')
    this.#schema ??= await findSchema(this.#executor, this.#wanted.service)
    return this.#executor.query(qualify(text, this.#schema), params)
  }

  /** Requests a notification for all names, unless a statement with `PRODUCER_CONDITION` has requested one. */
  async ensureNotified(): Promise<void> {
    if (!this.#hasNotified) await this.notify(ANY_CHANGE)
  }

  /** Requests a notification with a statement of its own. */
  async notify(payload: string): Promise<void> {
    await this.#write(`select 1 as sent where ${PRODUCER_CONDITION}`, [], payload)
  }

  async #write<Row>(text: string, params: readonly unknown[], payload: string): Promise<Rows<Row>> {
    this.#hasNotified = true
    // A subquery is evaluated once, however many rows the statement has.
    const run = (schema: string, condition: string, ...more: string[]): Promise<Rows<Row>> => {
      const replaced = text.replace(PRODUCER_CONDITION, () => `(select ${condition})`)
      return this.#executor.query(qualify(replaced, schema), [...params, ...more])
    }
    const notify = `hf.notify_at_commit('${this.#channel}', $${params.length + 1}::text)`
    const recalled = this.#schema ? undefined : recallSchema(this.#executor, this.#wanted.service)
    if (recalled !== undefined) {
      const { schema, searchPath } = recalled
      const condition = `case
        when current_setting('search_path') = $${params.length + 2}::text
          -- This table has a row unless the schema is emptied.
          and pg_relation_size('hf.restore') > 0
        then ${notify}
      end`
      const result = await run(schema, condition, payload, searchPath).catch((error: unknown) => {
        // The schema may have been dropped.
        forgetSchema(this.#executor)
        throw error
      })
      if (result.rowCount > 0) {
        this.#schema = schema
        return result
      }
    }
    this.#schema ??= await findSchema(this.#executor, this.#wanted.service)
    return run(this.#schema, notify, payload)
  }
}
