/**
 * A request stopped at the first event of another user, so each event of a shared ordering key needed its own claim.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventRig } from '../../../conformance/work-queue/event-rig.ts'
import { TRANSPORTS } from '../../../conformance/work-queue/event-transports.ts'
import { range, SECOND, tenant } from '../../../conformance/work-queue/rig.ts'
import { postgres } from '../../../support/databases.ts'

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
