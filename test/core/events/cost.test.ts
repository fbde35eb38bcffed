/**
 * Lists the SQL statements that a command and its event cost, so that an added statement fails a
 * test.
 *
 * The tests use the real relay, HTTP push and `receive` over connections that record every
 * statement. PGlite runs one statement at a time, as the simulator does, where each statement is a
 * step.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { ConnectionPool } from '../../../packages/holdfast/src/db/index.ts'
import { httpPush } from '../../../packages/holdfast/src/events/broker/http-push.ts'
import { receive } from '../../../packages/holdfast/src/events/consumer/consumer.ts'
import { createRelay } from '../../../packages/holdfast/src/events/relay/relay.ts'
import { engines, pglite, postgres } from '../../support/databases.ts'
import {
  emitSteps,
  eventDatabase,
  eventSystem,
  incomingRequest,
  manualWorld,
  createTestContext,
  until,
} from '../../support/event-world.ts'

const COUNT_OUTBOX = 'select count(*)::int as n from hf.outbox'

const sent: string[] = []

/** Returns the first words of a statement. */
const statementPrefix = (text: string): string =>
  /^\s*(\w+(?: \w+ [\w.]+)?)/.exec(text)?.[1] ?? text

/** Separates statements that are pipelined together. */
const AND = ' & '

const isWatermarkQuery = (text: string): boolean => text.endsWith('from hf.seq')

function record(text: string): void {
  if (text !== COUNT_OUTBOX) sent.push(text)
}

function recordStatements(connections: ConnectionPool): ConnectionPool {
  return {
    // Pretend that the database is shared, so that the relay also runs its multi-process queries.
    exclusive: false,
    close: () => connections.close(),
    async acquire(waitMsMax) {
      const connection = await connections.acquire(waitMsMax)
      return {
        ...(connection.runPipelined === undefined
          ? {}
          : {
              runPipelined: async (all) => {
                record(all.map(({ text }) => statementPrefix(text)).join(AND))
                return (await connection.runPipelined?.(all)) ?? []
              },
            }),
        release: (options) => connection.release(options),
        query: (text, params, rowMode) => {
          record(text)
          return connection.query(text, params, rowMode)
        },
        script: (text) => {
          record(text)
          return connection.script(text)
        },
      }
    },
  }
}

const source = await eventDatabase(recordStatements(await pglite.fresh()))
const target = await eventDatabase(recordStatements(await pglite.fresh()))
after(() => Promise.all([source.close(), target.close()]))

/** Starts a relay that pushes from `orders` to `inventory`. */
function startEdge(database = target) {
  const { system, orders, inventory } = eventSystem()
  const consumer = createTestContext(
    { system, service: inventory },
    { world: manualWorld(), database },
  )
  const world = manualWorld({
    send: (_, { headers, body }) => receive(consumer, incomingRequest(body ?? '', headers)),
  })
  const serviceContext = createTestContext({ system, service: orders }, { world, database: source })
  const relay = createRelay(serviceContext, httpPush(serviceContext))
  relay.start()
  const emit = async (count = 1): Promise<void> => {
    const steps = Array.from({ length: count }, (_, n) => ({ key: '', n }))
    await emitSteps({ ...serviceContext, wake: (edges) => relay.wake(edges) }, 'noted', steps)
    await until(
      world,
      async () => (await source.query<{ n: number }>(COUNT_OUTBOX)).rows[0]?.n === 0,
    )
  }
  return { world, running: relay, emit }
}

if (engines.includes(pglite)) {
  test('a single event costs nine statements', async () => {
    const { running: relay, emit } = startEdge()
    await emit()
    sent.length = 0

    await emit()
    const statements = sent.map(statementPrefix)
    await relay.stop()

    assert.deepEqual(statements, [
      'begin isolation level',
      'insert into hf.outbox',
      'commit',
      'select dated as',
      'begin isolation level',
      'insert into hf.inbox',
      'insert into seen',
      'commit',
      'delete from hf.outbox',
    ])
  })
}

if (engines.includes(postgres)) {
  test('consuming an event takes three round trips: BEGIN with the claim, the handler, and COMMIT', async () => {
    const database = await eventDatabase(recordStatements(await postgres.fresh()))
    const { running: relay, emit } = startEdge(database)
    await emit()
    sent.length = 0

    await emit()
    const effect = sent.slice(sent.findIndex((text) => text.includes(AND))).slice(0, 3)
    await relay.stop()
    await database.close()

    assert.deepEqual(effect, [
      ['begin isolation level', 'insert into hf.inbox'].join(AND),
      'insert into seen',
      'commit',
    ])
  })
}

if (engines.includes(pglite)) {
  test('low watermarks are queried only after 100 events have been delivered', async () => {
    const { world, running: relay, emit } = startEdge()
    sent.length = 0

    for (let n = 0; n < 10; n += 1) {
      world.advance(300)
      await emit()
    }
    const queriesBefore = sent.filter(isWatermarkQuery).length
    await emit(100)
    await until(world, () => sent.some(isWatermarkQuery))
    await relay.stop()

    assert.equal(queriesBefore, 0)
  })
}
