/**
 * Runs the workers of one `job-workers` subject, each with its own connections and the default settings.
 * Arguments: the kind of jobs, the number of workers, the delayed URL and the direct URL.
 */
import { job, startWorker } from 'holdfast'
import { z } from 'zod'
import { EventCounter } from '../events/counter.ts'
import { serve } from '../method/child.ts'
import { execute } from '../method/postgres.ts'

/** Unmeasured jobs per worker. The first ones reopen connections, and the last ones are too few to occupy every worker. */
const JOBS = { first: 20, last: 20 }

const [, , kind = '', workersText = '', url = '', directUrl = ''] = process.argv
const workers = Number(workersText)
const hasKeys = kind === 'key per job'
const tenant = kind === 'tenant per job' ? 'id::text' : "''"

/** It uses SQL, because `enqueueMany` sends a statement for each tenant. */
const insertBacklog = (backlog: number): string => `
  insert into hf.job (name, tenant, account, key, id, status, input, wake_at, retention_ms)
  select 'ship', ${tenant}, ${tenant}, ${hasKeys ? 'id::text' : "''"}, id, 'ready', to_json(id), clock_timestamp(), 1e9
  from (select gen_random_uuid() as id from generate_series(1, ${backlog})) as ids;
  notify "hf.jobs", 'ship'`

process.env['NODE_ENV'] = 'production'

let started = new EventCounter()
const ship = job({
  name: 'ship',
  input: z.string(),
  ...(hasKeys && { key: (id: string) => id }),
  run: () => started.increment(),
})
const start = (databaseUrl: string) =>
  startWorker({ jobs: [ship], environment: { DATABASE_URL: databaseUrl } })

const migrator = await start(directUrl)
await migrator.drain()
await Promise.all(Array.from({ length: workers }, () => start(url)))

serve({
  async drain(jobsPerWorker = 0) {
    const backlog = workers * (JOBS.first + jobsPerWorker + JOBS.last)
    started = new EventCounter()
    await execute(directUrl, insertBacklog(backlog))
    await started.waitFor(workers * JOBS.first)
    const [before, startMs] = [started.count, performance.now()]
    await started.waitFor(workers * (JOBS.first + jobsPerWorker))
    const [count, seconds] = [started.count - before, (performance.now() - startMs) / 1_000]
    await started.waitFor(backlog)
    return { rate: count / seconds, count, seconds }
  },
})
