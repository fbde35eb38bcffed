/**
 * Events of several tenants and users on one edge. Those of one tenant that fail, hang or are paused hold up only
 * their own keys, and a key that many users share is delivered in batches.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { sleep } from '../../../src/core/base/world/wait.ts'
import type { Message } from '../../../src/core/events/envelope/message.ts'
import { PartialDeliveryError } from '../../../src/core/events/envelope/results.ts'
import { engines, postgres } from '../../support/databases.ts'
import { EDGE, recordingBroker, Relays } from '../../support/event-relays.ts'
import {
  clear,
  eventDatabase,
  type ManualWorld,
  manualWorld,
  until,
} from '../../support/event-world.ts'
import { EventRig } from '../../conformance/work-queue/event-rig.ts'
import { TRANSPORTS } from '../../conformance/work-queue/event-transports.ts'
import { range, SECOND, tenant } from '../../conformance/work-queue/rig.ts'

const isBad = ({ id }: Message): boolean => id.startsWith('bad')

const failIfBad = (message: Message): void => {
  if (isBad(message)) throw new HoldfastError('HF_HANDLER_FAILED', { detail: 'too long' })
}

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  /** Inserts events whose IDs and keys start with `name`. */
  const write = async (name: string, count: number, account?: string): Promise<void> => {
    await database.query(
      `insert into hf.outbox (edge, partition, id, key, payload, headers)
       select $1, n % 4, $2 || n, $2 || n, '{}', $4::text::jsonb from generate_series(1, $3::int) as n`,
      [EDGE, name, count, JSON.stringify({ event: 'orders.placed', account })],
    )
  }

  /** Writes one valid event, and returns the time until it is sent. */
  const measure = async (
    world: ManualWorld,
    sent: readonly Message[],
    name: string,
    account?: string,
  ) => {
    const startedMs = world.clock.monotonicMs()
    await write(name, 1, account)
    await until(world, () => sent.some(({ id }) => id === `${name}1`))
    return world.clock.monotonicMs() - startedMs
  }

  describe(`failing events on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    for (const [evil, acme, whose] of [
      ['evil', 'acme', "another tenant's"],
      [undefined, undefined, 'anonymous'],
    ] as const) {
      test(`${whose} valid events flow past 3,000 failing ones`, async () => {
        const world = manualWorld({ float: 0.5 })
        const broker = recordingBroker(failIfBad)
        await write('bad', 3_000, evil)
        relays.start(broker, world)

        for (const name of ['a', 'b', 'c']) {
          const waitMs = await measure(world, broker.sent, name, acme)
          assert.ok(waitMs <= 2_500, `${name} has waited for ${waitMs} ms`)
        }
      })
    }

    test("a tenant's events that hang delay another tenant's only during their first attempt", async () => {
      const world = manualWorld({ float: 0.5 })
      const stopped = new AbortController()
      const broker = recordingBroker(async (message) => {
        if (!isBad(message)) return
        await sleep(world.timers, 10_000, stopped.signal)
        throw new HoldfastError('HF_CALL_TIMEOUT', { detail: 'no response' })
      })
      const deliverAll: typeof broker.deliverAll = async (target, messages, timeoutMs) => {
        if (!messages.some(isBad)) return broker.deliverAll?.(target, messages, timeoutMs)
        // The hanging handlers take all slots, so the early response has no results.
        await sleep(world.timers, 1_000, stopped.signal)
        throw new PartialDeliveryError('HF_EVENT_UNACKNOWLEDGED', { detail: 'still running' })
      }
      await write('bad', 200, 'evil')
      relays.start({ ...broker, deliverAll }, world)

      const waitsMs: number[] = []
      for (const name of ['a', 'b', 'c'])
        waitsMs.push(await measure(world, broker.sent, name, 'acme'))
      stopped.abort()

      assert.ok(
        waitsMs.every((ms, index) => ms <= (index === 0 ? 2_500 : 1_000)),
        waitsMs.join(),
      )
    })

    test('an event that crashes the process takes no other event with it', async () => {
      await write('bad', 1, 'evil')
      await write('innocent', 8, 'acme')
      const inFlight: string[][] = []
      // The first attempt is one batch. Only the queue counts crashes.
      await relays.runUntilCrash(() => true)

      for (let crashes = 0; crashes < 3; crashes += 1) {
        const sent: string[] = []
        // No delivery is acknowledged before the crash.
        await relays.runUntilCrash(({ id }) => sent.push(id) > 0)
        inFlight.push(sent)
      }

      assert.deepEqual(
        inFlight.map(({ length }) => length),
        [9, 9, 1],
      )
    })
  })
}

/** Returns a rig in which `doc.first` blocks its key until its retry. It records each event with its user. */
async function openBlocked(
  transport: (typeof TRANSPORTS)[number],
  handled: string[],
  isBatch = false,
): Promise<EventRig> {
  let hasFailed = false
  const rig = await EventRig.open(postgres, transport, {
    isBatch,
    retry: ['1s'],
    run(label, user) {
      if (label !== 'doc.first') return void handled.push(`${label} ${user}`)
      if (hasFailed) return undefined
      hasFailed = true
      throw new Error('The first attempt fails.')
    },
  })
  await rig.override({ pause: true }, 'paused')
  await rig.emit('doc.first')
  return rig
}

for (const transport of TRANSPORTS)
  test(`60 users' events with one key need at most 6 claims through ${transport.name}`, async () => {
    const handled: string[] = []
    await using rig = await openBlocked(transport, handled)
    for (const n of range(60)) await rig.commit(`doc.${n}`, { id: `user${n}` })
    await rig.time.advance(50, 2)
    await rig.time.advance(SECOND, 2)

    assert.deepEqual(
      handled,
      range(60).map((n) => `doc.${n} user${n}`),
    )
    // Each claim of the key follows a new pair of turns.
    const { rows } = await rig.db.query<{ turns: number }>(
      'select last_value::int / 2 as turns from hf.waiting_event_turn_id_seq',
    )
    assert.ok(Number(rows[0]?.turns) <= 6, `${rows[0]?.turns} claims`)
  })

for (const isBatch of [false, true])
  test(`a key stops exactly at the event of a paused tenant, ${isBatch ? 'with' : 'without'} a batch handler`, async () => {
    const handled: string[] = []
    await using rig = await openBlocked({ name: 'HTTP' }, handled, isBatch)
    for (const n of range(5)) await rig.commit(`doc.${n}`, tenant(n === 3 ? 'paused' : `t${n}`))
    await rig.time.advance(50, 2)
    while (handled.length === 0 && rig.time.nowMs < 10 * SECOND) await rig.time.advance(SECOND / 2)

    assert.equal(handled.length, 3)
    await rig.assertEvent('doc.3', 'scheduled', { failures: 0 })
    await rig.assertEvent('doc.4', 'blocked')
  })
