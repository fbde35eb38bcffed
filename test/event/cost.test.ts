/**
 * Goal: what a command and its event cost the databases, statement by statement, so that nobody adds one
 * unseen. Method: the real relay, push and `receive`, and connections that write down what is sent; one
 * statement at a time, as in the simulation, where each is a step.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Connections } from '../../packages/holdfast/src/db/index.ts'
import { httpPush } from '../../packages/holdfast/src/messaging/broker/http-push.ts'
import { receive } from '../../packages/holdfast/src/messaging/consumer/consumer.ts'
import { relay } from '../../packages/holdfast/src/messaging/relay/relay.ts'
import { engines, pglite, postgres } from '../support/databases.ts'
import {
  emitSteps,
  eventDatabase,
  eventSystem,
  incoming,
  manualWorld,
  siteOf,
  until,
} from '../support/event-world.ts'

const WAITING = 'select count(*)::int as n from hf.outbox'

const sent: string[] = []

/** How a statement begins. */
const headOf = (text: string): string => /^\s*(\w+(?: \w+ [\w.]+)?)/.exec(text)?.[1] ?? text

/** Stands between statements that are sent together. */
const AND = ' & '

const isForMarks = (text: string): boolean => text.endsWith('from hf.seq')

function note(text: string): void {
  if (text !== WAITING) sent.push(text)
}

function written(connections: Connections): Connections {
  return {
    // As if others could come: then a relay looks after them, too.
    exclusive: false,
    close: () => connections.close(),
    async acquire(waitMsMax) {
      const connection = await connections.acquire(waitMsMax)
      return {
        ...(connection.together === undefined
          ? {}
          : {
              together: async (all) => {
                note(all.map(({ text }) => headOf(text)).join(AND))
                return (await connection.together?.(all)) ?? []
              },
            }),
        release: (fate) => connection.release(fate),
        query: (text, params, shape) => {
          note(text)
          return connection.query(text, params, shape)
        },
        script: (text) => {
          note(text)
          return connection.script(text)
        },
      }
    },
  }
}

const source = await eventDatabase(written(await pglite.fresh()))
const target = await eventDatabase(written(await pglite.fresh()))
after(() => Promise.all([source.close(), target.close()]))

/** Orders, whose relay runs and posts to inventory. */
function joined(database = target) {
  const { system, orders, inventory } = eventSystem()
  const consumer = siteOf({ system, service: inventory }, { world: manualWorld(), database })
  const world = manualWorld({
    send: (_, { headers, body }) => receive(consumer, incoming(body ?? '', headers)),
  })
  const site = siteOf({ system, service: orders }, { world, database: source })
  const running = relay(site, httpPush(site))
  running.start()
  const emit = async (many = 1): Promise<void> => {
    const steps = Array.from({ length: many }, (_, n) => ({ key: '', n }))
    await emitSteps({ ...site, wake: (edges) => running.wake(edges) }, 'noted', steps)
    await until(world, async () => (await source.query<{ n: number }>(WAITING)).rows[0]?.n === 0)
  }
  return { world, running, emit }
}

test('an event that comes alone is nine statements', async () => {
  const { running, emit } = joined()
  await emit()
  sent.length = 0

  await emit()
  const alone = sent.map(headOf)
  await running.stop()

  assert.deepEqual(alone, [
    'begin isolation level',
    'insert into hf.outbox',
    'commit',
    'select',
    'begin isolation level',
    'insert into hf.inbox',
    'insert into seen',
    'commit',
    'delete from hf.outbox',
  ])
})

if (engines.includes(postgres)) {
  test('consuming an event takes three round trips: BEGIN with the claim, the handler, and COMMIT', async () => {
    const database = await eventDatabase(written(await postgres.fresh()))
    const { running, emit } = joined(database)
    await emit()
    sent.length = 0

    await emit()
    const effect = sent.slice(sent.findIndex((text) => text.includes(AND))).slice(0, 3)
    await running.stop()
    await database.close()

    assert.deepEqual(effect, [
      ['begin isolation level', 'insert into hf.inbox'].join(AND),
      'insert into seen',
      'commit',
    ])
  })
}

test('low-water marks are looked for once a hundred events were delivered, and not before', async () => {
  const { world, running, emit } = joined()
  sent.length = 0

  for (let n = 0; n < 10; n += 1) {
    world.advance(300)
    await emit()
  }
  const looksBefore = sent.filter(isForMarks).length
  await emit(100)
  await until(world, () => sent.some(isForMarks))
  await running.stop()

  assert.equal(looksBefore, 0)
})
