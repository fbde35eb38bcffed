/**
 * Instances of one service, `mail`, that run the job under test in virtual time, with the default leases and periods.
 */
import type { Job, SqlExecutor, TransactionContext } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import type { SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { runScript, type ScriptedCluster } from '../../support/scripted-simulation.ts'

export { setTimeout as sleep } from 'node:timers/promises'

export const mail = contract(
  'mail',
  { run: command({ input: z.object({ handler: z.int() }) }) },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

export const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

export const defaults = { name: 'send', input: z.int() } as const

export const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

/** Writes a row for `SimulatedJobs.lines`. */
export async function log(tx: SqlExecutor, line: string | number): Promise<void> {
  await tx.query('insert into log values ($1)', [String(line)])
}

type Handler = (
  context: Pick<TransactionContext<typeof mail, SqlExecutor>, 'tx' | 'jobs'>,
) => Promise<unknown>

/** What a test can do. */
export interface SimulatedJobs {
  readonly cluster: ScriptedCluster
  /** Runs a command's transaction. */
  handle(handler: Handler, tenant?: string): Promise<void>
  enqueue(inputs: readonly number[], tenant?: string): Promise<void>
  /** Counts the jobs that match a SQL condition. */
  count(condition: string): Promise<number>
  /** Returns the committed rows of `log`, sorted. */
  lines(): Promise<string[]>
}

/** Runs a script. Errors of the job fail it, unless they match `allowed`. */
export async function simulateJobs(
  job: Job<number>,
  script: (rig: SimulatedJobs) => Promise<void>,
  {
    instances = 1,
    allowed,
    ...options
  }: Omit<SimulateOptions, 'instances'> & {
    readonly instances?: number
    readonly allowed?: RegExp
  } = {},
): Promise<void> {
  const handlers: Handler[] = []
  const declared = service(mail, database, {
    jobs: [job],
    handlers: { run: async (context) => void (await handlers[context.input.handler]?.(context)) },
  })
  const allow = { errors: allowed ? [{ operation: `mail#${job.name}`, error: allowed }] : [] }
  await runScript(
    system('office', { services: [declared] }),
    { ...options, instances: { mail: instances }, allow },
    (cluster) => {
      const handle: SimulatedJobs['handle'] = (handler, tenant) =>
        cluster.workload
          .client(mail, tenant === undefined ? {} : { principal: { id: 'ada', tenant } })
          .run({ handler: handlers.push(handler) - 1 })
      return script({
        cluster,
        handle,
        enqueue: (inputs, tenant) =>
          handle(
            ({ jobs }) =>
              jobs.enqueueMany(
                job,
                inputs.map((input) => ({ input })),
              ),
            tenant,
          ),
        count: async (condition) =>
          (await cluster.db.query(`select id from hf.job where ${condition}`)).rowCount,
        lines: async () =>
          (await cluster.db.query<{ line: string }>('select line from log order by 1')).rows.map(
            ({ line }) => line,
          ),
      })
    },
  )
}
