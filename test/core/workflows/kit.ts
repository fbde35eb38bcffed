/**
 * One service, `shop`, that runs workflows and jobs in the test kit.
 */
import { event, type Job, type SqlExecutor, type Workflow, type WorkflowWriter } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { startTestSystem, type TestSystemOptions } from 'holdfast-dev/testing'
import { z } from 'zod'

export const Id = z.object({ id: z.string() })

/** `run` executes the function that the test has passed to `handle`. */
export const shop = contract('shop', {
  run: command({ input: z.object({}) }),
  paid: event({ payload: Id }),
})

export const database = sql({ migrations: new URL('../jobs/migrations/', import.meta.url) })

/** The options of a workflow whose input is its ID. */
export const byId = { input: Id, id: ({ id }: { readonly id: string }) => id } as const

/** Appends a line to those that `lines` returns. */
export async function log(tx: SqlExecutor, line: string): Promise<void> {
  await tx.query('insert into log (line) values ($1)', [line])
}

/** Starts the service. */
export async function startShop(
  parts: { readonly workflows: readonly Workflow[]; readonly jobs?: readonly Job[] },
  options?: TestSystemOptions,
) {
  let run: (context: { readonly workflows: WorkflowWriter }) => Promise<void>
  const services = [service(shop, database, { ...parts, handlers: { run: (each) => run(each) } })]
  const app = await startTestSystem(system('shop', { services }), options)
  return {
    ...app,
    /** Runs a handler, and returns its result. */
    async handle<T>(work: (workflows: WorkflowWriter) => Promise<T>): Promise<T | undefined> {
      let result: T | undefined
      run = async ({ workflows }) => void (result = await work(workflows))
      await app.client(shop).run({})
      return result
    },
    lines: async () => (await app.sql('shop')`select line from log`).map((row) => row['line']),
  }
}
