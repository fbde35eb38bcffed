/**
 * Without pipelining, a delivered event was deleted before the next one was unblocked. A failure in between blocked its key forever.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { enqueueReceived, settle } from '../../../../src/core/events/outbox/waiting.ts'
import { engines } from '../../../support/databases.ts'
import { claimEvent, EDGE, storedEvent } from '../../../support/event-relays.ts'
import { eventDatabase } from '../../../support/event-world.ts'

for (const engine of engines)
  test(`${engine.name}: an event stays on the queue if the next one cannot be unblocked`, async (context) => {
    const database = await eventDatabase(await engine.fresh('core'))
    context.after(() => database.close())
    await enqueueReceived(database, EDGE, [storedEvent('a1', 'a'), storedEvent('a2', 'a')], [])
    const item = await claimEvent(database, 'a1')
    await database.query(`alter table hf.waiting_event add check (status <> 'ready')`)

    await assert.rejects(settle(database, item, [item.event], []), /check constraint/)

    const { rows } = await database.query('select status from hf.waiting_event order by seq')
    assert.deepEqual(rows, [{ status: 'running' }, { status: 'blocked' }])
  })
