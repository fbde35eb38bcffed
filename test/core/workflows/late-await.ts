/**
 * A process for `steps.slow.test.ts`. It needs its own, because the test runner fails on any unhandled rejection.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { workflow } from 'holdfast'
import { pglite } from '../../support/databases.ts'
import { database, defaults, rooms, trips, WorkflowRig } from './rig.ts'

// The rig imports the test runner, which listens too.
process.removeAllListeners('unhandledRejection')
process.removeAllListeners('uncaughtException')

const trip = workflow(trips, database, {
  ...defaults,
  async run(w, { id }) {
    const helper = async (): Promise<void> => {
      await w.call(
        'reserve',
        rooms.reserve,
        { item: id === 'never' ? 'full' : id },
        { compensate: rooms.release },
      )
      throw new TypeError('a bug')
    }
    const reserved = helper()
    await w.sleep('pause', '1s')
    if (id !== 'never') await reserved
  },
})

{
  await using rig = await WorkflowRig.open(pglite, trip)
  await rig.start(trip, { id: 'full' })
  await rig.start(trip, { id: 'bug' })
  await rig.start(trip, { id: 'never' })
  console.log((await rig.until(trip, 'full')).failure?.code)
  for (const id of ['bug', 'never'])
    console.log((await rig.until(trip, id, (run) => run.status === 'parked')).error)
}
void Promise.reject(new Error('from the application'))
await delay(1_000)
console.log('survived')
