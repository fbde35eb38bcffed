import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { sweep } from 'holdfast-dev/sim'
import { scenario } from './seats/tips.sim.ts'
import { sweepSome } from './sweep-some.ts'

test('the token of a finding replays it in a worker process', async () => {
  const [finding] = (await sweepSome({ scenario }, /the process crashes/)).findings
  assert.ok(finding)

  const replayed = sweep(join(import.meta.dirname, 'seats/tips.sim.ts'), { replay: finding.token })

  await assert.rejects(replayed, /cafe\.tips differ\n.*the process crashes[^]* 1 of 1 disturbances/)
})
