/** pg-boss and Graphile Worker cause no false alarm, and repeat the job of a crashed worker. `--full` has each version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatSweep } from '../../../../packages/dev/src/sim/index.ts'
import { byLevel } from '../../../support/level.ts'
import { sweepQueue } from './queues.ts'

const { queues, wanted } = byLevel({
  push: {
    queues: ['pg-boss'],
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
    const result = await sweepQueue({ QUEUE: queue }, wanted)

    const { findings, unchecked, unjudged, disturbances } = result
    assert.deepEqual([findings, unchecked, unjudged], [[], [], {}], formatSweep(result, String))
    assert.ok(disturbances.fault.run >= 2)
  })

  test(`${queue} repeats a job once the claim of a crashed worker has expired`, async () => {
    const { findings } = await sweepQueue(
      { QUEUE: queue, BUG: 'no-key' },
      /crashes after the call .*charges$/,
    )

    assert.match(findings[0]?.detail ?? 'no finding', /POST \/charges is repeated/)
  })
}
