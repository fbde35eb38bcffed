import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { formatSweep } from '../../../../../packages/dev/src/sim/index.ts'
import { byLevel } from '../../../../support/level.ts'
import { sweepSome } from '../sweep-some.ts'

const flow: Flow = (app) =>
  app.fetch('/orders/aaaaaaaa-0000-4000-8000-000000000000', { method: 'PUT' })

function sweepQueue(queue: string, bug: string, wanted: RegExp) {
  const entry = new URL('../queues/server.ts', import.meta.url)
  const scenario = {
    programs: { shop: { entry, env: { QUEUE: queue, BUG: bug } } },
    vendors: { 'bank.example': () => ({ fetch: () => Response.json({ id: 'ch_1' }) }) },
    flows: { flow },
  }
  return sweepSome({ scenario }, wanted)
}

const { queues, wanted } = byLevel({
  push: {
    queues: ['pg-boss', 'graphile-worker'],
    wanted: /restarts|(crashes after the call .*charges|gets a 503)$/,
  },
  // The job that is added before its order stays behind if the client gives up.
  full: {
    queues: ['pg-boss', 'pg-boss-10', 'graphile-worker', 'graphile-worker-0.16'],
    wanted: /(?<!gives up)$/,
  },
})

for (const queue of queues) {
  test(`a correct application on ${queue} passes`, async () => {
    const result = await sweepQueue(queue, '', wanted)

    const { findings, unchecked, unjudged, disturbances } = result
    assert.deepEqual([findings, unchecked, unjudged], [[], [], {}], formatSweep(result, String))
    assert.ok(disturbances.fault.run >= 2)
  })

  test(`${queue} repeats a job once the claim of a crashed worker has expired`, async () => {
    const { findings } = await sweepQueue(queue, 'no-key', /crashes after the call/)

    assert.match(findings[0]?.detail ?? 'no finding', /POST \/charges is repeated/)
  })
}

test('a job starts before the request that has added it has stored its row', async () => {
  const { findings } = await sweepQueue('pg-boss', 'skips-missing-order', /work of .* starts/)

  assert.match(findings[0]?.detail ?? 'no finding', /the effects at bank.example differ/)
})
