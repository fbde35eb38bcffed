/** A run that keeps killing its process is parked, and does not stop the runs that are claimed with it. */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { test } from 'node:test'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../support/databases.ts'
import { expireClaims, database, defaults, WorkflowRig, trips } from './rig.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'
import { eventually } from '../../support/eventually.ts'
import { startRealTimeWorker } from '../jobs/real-time-worker.ts'
import { media } from '../jobs/rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  run: (w) => w.sleep('s', '1h'),
})

test('a run is parked after its sixth crash, and can be canceled', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  await rig.start(declared, { id: 't1' })
  await rig.untilWaiting('t1', 's')
  await rig.trips.query(
    `update hf.job set status = 'running', crashes = 5, owner = 'dead/1', wake_at = now()`,
  )
  const { error } = await rig.until(declared, 't1', (found) => found.status === 'parked')
  assert.match(error ?? '', /6 times/)
  await rig.cancel(declared, 't1')

  assert.equal((await rig.until(declared, 't1')).status, 'compensated')
})

test('a run that kills its process is parked, and those that were claimed with it complete', async (t) => {
  await using rig = await startRealTimeWorker({
    workflows: [workflow(media, database, { ...defaults, async run() {} })],
  })
  await rig.stop()
  const read = async (): Promise<string[]> => {
    const { rows } = await rig.db.query<{ line: string }>(
      `select run_id || ' ' || status as line from hf.job order by run_id`,
    )
    return rows.map(({ line }) => line)
  }
  const isSettled = async (): Promise<boolean> =>
    (await read()).filter((line) => /(completed|parked)$/.test(line)).length === 7

  let crashes = 0
  for (; crashes < 8; crashes += 1) {
    const child = fork(new URL('./crashing-instance.ts', import.meta.url), [rig.url], {
      execArgv: [...NODE_FLAGS],
    })
    t.after(() => child.kill('SIGKILL'))
    await eventually(async () => child.signalCode !== null || isSettled())
    if (child.signalCode === null) break
    // A new worker waits some seconds before it takes a lease over, so only the last crash is left to its poll.
    if (crashes < 5) await expireClaims(rig.db)
    else await rig.db.query('update hf.job set wake_at = now() where owner is not null')
  }

  const others = (await read()).filter((line) => !line.endsWith('completed'))
  assert.deepEqual([crashes, others], [6, ['poison parked']])
})
