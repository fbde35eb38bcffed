/** Lists the round trips and statements of an append, so that an added one fails a test. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { engines } from '../../../support/databases.ts'
import { recordRoundTrips, summarizeRoundTrip } from '../../../support/round-trips.ts'
import { account, deposit } from './accounts.ts'
import { StreamRig } from './rig.ts'

for (const engine of engines) {
  test(`${engine.name}: a load and a published append cost two round trips and one commit`, async () => {
    await using fresh = await engine.fresh()
    const recorded = recordRoundTrips(fresh)
    const pool = { ...recorded.pool, url: fresh.url, [Symbol.asyncDispose]: async () => {} }
    await using rig = await StreamRig.open({ ...engine, fresh: async () => pool })
    recorded.take()

    await rig.run(async ({ streams }) => {
      const { version } = await streams.load(account, 'a')
      await streams.append(account, 'a', deposit('a'), { expectedVersion: version })
    })

    const sent = recorded
      .take()
      .filter((texts) => texts.some((text) => /stream|^commit/.test(text)))
    assert.deepEqual(sent.map(summarizeRoundTrip), [
      'begin, insert hf.stream, select',
      'insert hf.stream, insert hf.outbox, commit',
    ])
  })
}
