/**
 * `holdfast reconcile run` left no audit entry, because the command line and the admin API each had
 * their own implementation.
 */
import assert from 'node:assert/strict'
import { userInfo } from 'node:os'
import { test } from 'node:test'
import { startOffice } from '../rig.ts'
import { eventually } from '../../../support/eventually.ts'

test('a comparison that is requested on the command line is audited, with its limit', async () => {
  await using started = await startOffice(false)
  const { office } = started
  await eventually(async () =>
    assert.equal((await office.admin('schedules.list'))[0]?.status, 'waiting'),
  )

  await office.admin('reconciliations.compare', { name: 'sales', actor: 'console-user' })
  await office.cli('schedules', 'run', 'yearly')
  await office.cli('reconcile', 'run', 'sales', '--max-drift', '500')

  const { username } = userInfo()
  assert.deepEqual(
    (await office.admin('audit.list')).map(({ subject, action, actor }) => [
      subject,
      action,
      actor,
    ]),
    [
      ['sales', 'compare with max drift 500', username],
      ['yearly', 'run', username],
      ['sales', 'compare', 'console-user (token ops)'],
    ],
  )
})
