/**
 * One instance of a service with a schedule that runs every second. It prints a line in the middle
 * of each transaction, so that a test can kill or pause it there.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { contract, serve, service, system } from 'holdfast/services'
import { schedule } from 'holdfast'
import { db, INSERT_RUN } from '../core/jobs/schedules/jobs/system.ts'

const [url = '', name = ''] = process.argv.slice(2)

const jobs = service(contract('jobs', {}), db, {
  handlers: {},
  schedules: [
    schedule({
      name: 'tick',
      cron: '* * * * * *',
      missed: 'all',
      maxCatchUp: 1_000,
      timeout: '2s',
      run: async ({ tx, scheduledAt }) => {
        await tx.query(INSERT_RUN, [scheduledAt, name])
        console.log('in a transaction')
        await sleep(200)
      },
    }),
  ],
})

await serve(system('jobs', { services: [jobs] }), {
  environment: { NODE_ENV: 'test', PORT: '0', DATABASE_URL_JOBS: url },
  onTelemetry: () => {},
  onLog: () => {},
})
process.stdin.on('end', () => process.exit()).resume()
