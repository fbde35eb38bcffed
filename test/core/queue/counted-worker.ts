/**
 * One worker in virtual time, by default with a single connection to PostgreSQL, so that its reads can be counted.
 */
import type { Job, Workflow } from 'holdfast'
import { service } from 'holdfast/services'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { startHost } from '../../conformance/work-queue/rig.ts'
import { VirtualTime } from '../../conformance/work-queue/virtual-time.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { flushStatistics } from '../../support/statistics.ts'
import { database, media } from '../jobs/rig.ts'
import { holdfast } from '../../support/holdfast.ts'

/** Starts the worker. It learns of new jobs through `time.notify`. */
export async function startCountedWorker(
  jobs: readonly Job[],
  {
    jobConcurrency,
    workflows = [],
    poolSize = 1,
  }: { jobConcurrency?: number | undefined; workflows?: Workflow[]; poolSize?: number } = {},
) {
  const pool = connectPostgres({ url: await freshPostgresUrl('virtual jobs'), poolSize })
  const time = new VirtualTime(pool)
  await time.install()
  const process = time.createProcess()
  const db = openDatabase(process.connections, process.world)
  const declared = service(media, database, { jobs, workflows, handlers: {} })
  await startHost(declared, process, [], { worker: { jobConcurrency, name: 'counted' } })
  await time.settle()
  const selectNumber = async (text: string): Promise<number> =>
    Number((await db.query(`select (${text}) as value`)).rows[0]?.['value'])
  const sumStatistics = async (expression: string): Promise<number> => {
    await flushStatistics(openDatabase(pool, process.world))
    return selectNumber(
      `select sum(${expression}) from pg_stat_user_tables where schemaname = 'hf'`,
    )
  }
  return {
    time,
    process,
    db,
    jobs: holdfast.in(db).jobs,
    selectNumber,
    /** Returns how much `work` adds to an expression of `pg_stat_user_tables`. */
    async count(expression: string, work: () => Promise<unknown>): Promise<number> {
      const before = await sumStatistics(expression)
      await work()
      return (await sumStatistics(expression)) - before
    },
    [Symbol.asyncDispose]: () => pool.close(),
  }
}

/** The function of a job that never ends. */
export const hang = (): Promise<void> => new Promise(() => {})
