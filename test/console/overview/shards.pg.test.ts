/** The overview of a sharded service, through its admin port. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startOffice } from '../../core/operate/rig.ts'
import { eventually } from '../../support/eventually.ts'

test('the shards of a service add up, and the repair of a group is refused', async () => {
  await using started = await startOffice(true)
  const { office, databases } = started
  const queue = 'scan'
  for (const key of 'abcd') await office.open(key, key)

  const group = await eventually(async () => {
    await databases.onEachShard(
      `update hf.job set error = 'jam ' || id, error_pattern = 'jam #' where name = '${queue}'`,
    )
    const groups = await office.admin('jobs.errorGroups', { queue })
    const { points } = await office.admin('jobs.charts', { queue })
    assert.deepEqual(
      groups.map(({ retrying }) => retrying),
      [4],
    )
    assert.equal(
      points.reduce((sum, { arrived }) => sum + arrived, 0),
      4,
    )
    return groups[0]?.id
  })

  const { queues } = await office.admin('jobs.overview', { queue })
  assert.partialDeepStrictEqual(queues, [{ problems: [{ kind: 'retrying', count: 4 }] }])
  assert.match(await (await office.send('jobs.retryGroup', { queue, group })).text(), /sharded/)

  await eventually(async () => {
    const subscriptions = await office.admin('subscriptions.overview')
    assert.partialDeepStrictEqual(subscriptions, [{ problems: [{ kind: 'failed', count: 4 }] }])
  })
  assert.partialDeepStrictEqual(await office.admin('subscriptions.errorGroups'), [{ failed: 4 }])
})
