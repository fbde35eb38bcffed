/**
 * One instance of a service with a schedule that runs every second. It prints a line in the middle
 * of each transaction, so that a test can kill or pause it there.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { httpNetwork, nodeWorld } from 'holdfast/node'
import { contract, schedule, service, system } from 'holdfast'
import { connectPostgres } from '../../packages/holdfast/src/adapters/postgres/pool.ts'
import { openDatabase } from '../../packages/holdfast/src/db/index.ts'
import { createServiceCallFactory } from '../../packages/holdfast/src/rpc/index.ts'
import { createScheduler } from '../../packages/holdfast/src/features/schedules/scheduler.ts'
import { db, INSERT_RUN } from '../features/schedules/jobs/system.ts'

const [url = '', name = ''] = process.argv.slice(2)

const jobs = service(contract('jobs', {}), db, {
  handlers: {},
  schedules: [
    schedule(
      'tick',
      { cron: '* * * * * *', missed: 'all', maxCatchUp: 1_000, timeout: '2s' },
      async ({ tx, slot }) => {
        await tx.query(INSERT_RUN, [slot, name])
        console.log('in a transaction')
        await sleep(200)
      },
    ),
  ],
})

const world = nodeWorld(httpNetwork())
const context = {
  service: jobs,
  system: system('jobs', { services: [jobs] }),
  world,
  database: openDatabase(connectPostgres({ url }), world),
  resolve: () => [],
  onTelemetry: () => {},
  wake: () => {},
}
createScheduler(context, createServiceCallFactory(context))?.start()
process.stdin.on('end', () => process.exit()).resume()
