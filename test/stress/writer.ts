/**
 * A writer for the stress test. Its transactions use the patterns that are known to break outbox
 * implementations.
 *
 * Each transaction gets its transaction ID early and its outbox position late, opens savepoints and
 * rolls some back, sleeps between taking `seq` and committing, and sometimes fails at the end. It
 * also records its events in the `written` table.
 */
import { executeCommand } from '../../src/core/transaction/idempotent-transaction.ts'
import type { SqlExecutor } from '../../src/core/model/executor.ts'
import type { Database } from '../../src/core/db/database.ts'
import type { Statement } from '../../src/core/db/connection.ts'
import { nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { randomInteger, uuid } from '../../src/core/base/world/random.ts'
import { sleep } from '../../src/core/base/world/wait.ts'
import { createEmitter } from '../../src/core/events/outbox/emit-buffer.ts'
import type { PendingEvent } from '../../src/core/runtime/pending-event.ts'
import type { ServiceContext } from '../../src/services/context/service-context.ts'
import { type Payload, writers } from './system.ts'

export interface WriterOptions {
  /** The total number of events across all writers. The last transaction may exceed it slightly. */
  readonly events: number
  readonly keys: number
  /** The longest pause in a transaction, in milliseconds. 0 disables pauses. */
  readonly pauseMsMax: number
  /** Each transaction calls this before it commits, and rolls back if it returns true. */
  readonly shouldRollBack: () => boolean
  readonly savepoints: boolean
}

/** Running totals across all writers. */
export interface WriteTotals {
  events: number
  rolledBack: number
}

class IntentionalRollback extends Error {}

const MAX_EVENTS_PER_TRANSACTION = 5

const TRANSACTION_TIMEOUT_MS = 120_000

/** Writes events until the total across all writers reaches `options.events`. */
export async function write(
  serviceContext: ServiceContext,
  options: WriterOptions,
  written: WriteTotals,
): Promise<void> {
  const paused = { ...serviceContext, database: withCommitPause(serviceContext.database, options) }
  while (written.events < options.events) {
    const payloads = createPayloads(options.keys)
    // Count the events up front so that concurrent writers do not overshoot.
    written.events += payloads.length
    try {
      await executeCommand(
        paused,
        { claim: undefined, timeoutMs: TRANSACTION_TIMEOUT_MS },
        async (tx) => ({
          status: 200,
          body: undefined,
          events: await writeEvents(tx, payloads, options),
          isRefused: false,
        }),
      )
    } catch (error) {
      if (!(error instanceof IntentionalRollback)) throw error
      written.events -= payloads.length
      written.rolledBack += payloads.length
    }
  }
}

function createPayloads(keys: number): Payload[] {
  return Array.from({ length: 1 + randomInteger(nodeRandom, MAX_EVENTS_PER_TRANSACTION) }, () => ({
    id: uuid(nodeRandom, 0),
    // One event in five has no ordering key.
    key: nodeRandom.float() < 0.2 ? '' : `k${randomInteger(nodeRandom, keys)}`,
  }))
}

async function writeEvents(
  tx: SqlExecutor,
  payloads: readonly Payload[],
  options: WriterOptions,
): Promise<readonly PendingEvent[]> {
  const emitter = createEmitter(writers)
  if (options.savepoints) {
    await tx.query('insert into effort values (1)')
    await pause(options)
    if (nodeRandom.float() < 0.3) await exerciseSavepoint(tx)
  }
  await tx.query('insert into written (id, key) select * from unnest($1::text[], $2::text[])', [
    payloads.map(({ id }) => id),
    payloads.map(({ key }) => key),
  ])
  for (const payload of payloads) emitter.emit[payload.key === '' ? 'loose' : 'kept']?.(payload)
  return emitter.collect()
}

async function exerciseSavepoint(tx: SqlExecutor): Promise<void> {
  await tx.query('savepoint effort')
  await tx.query('insert into effort values (2)')
  if (nodeRandom.float() < 0.5) await tx.query('rollback to savepoint effort')
}

/**
 * Wraps the database so that each transaction pauses before it commits and sometimes fails. Half of
 * the transactions run their `beforeCommit` statements before the pause instead of together with
 * COMMIT.
 */
function withCommitPause(database: Database, options: WriterOptions): Database {
  return {
    exclusive: database.exclusive,
    query: (text, params, limits) => database.query(text, params, limits),
    queryAll: (all, limits) => database.queryAll(all, limits),
    transaction: (limits, work) =>
      database.transaction(limits, async (tx) => {
        const early: Statement[] = []
        const isEarly = nodeRandom.float() < 0.5
        const value = await work({
          schema: tx.schema,
          application: tx.application,
          query: (text, params) => tx.query(text, params),
          queryAll: (all) => tx.queryAll(all),
          script: (text) => tx.script(text),
          deferAll: (all) => tx.deferAll(all),
          sendDeferred: () => tx.sendDeferred(),
          addCheck: (check) => tx.addCheck(check),
          afterCommit: (callback) => tx.afterCommit(callback),
          frameworkQuery: (text, params) => tx.frameworkQuery(text, params),
          frameworkQueryAll: (all) => tx.frameworkQueryAll(all),
          frameworkDefer: (statement) => tx.frameworkDefer(statement),
          savepoint: (inside) => tx.savepoint(inside),
          restart: () => {
            early.length = 0
            return tx.restart()
          },
          beforeCommit: (statement) => {
            if (isEarly) early.push(statement)
            else tx.beforeCommit(statement)
          },
        })
        for (const { text, params } of early) await tx.query(text, params)
        await pause(options)
        if (options.shouldRollBack()) throw new IntentionalRollback('rolled back on purpose')
        return value
      }),
    close: () => database.close(),
  }
}

async function pause({ pauseMsMax }: WriterOptions): Promise<void> {
  if (pauseMsMax > 0) await sleep(nodeTimers, nodeRandom.float() * pauseMsMax)
}
