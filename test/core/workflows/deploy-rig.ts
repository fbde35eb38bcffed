/**
 * Starts the releases of a worker on one PostgreSQL database.
 */
import type { TestContext } from 'node:test'
import { startWorker, type Workflow, workflow } from 'holdfast'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { eventually } from '../../support/eventually.ts'

/**
 * Declares a workflow with the steps in a text such as `a +b w`, where `+` adds a step with `since`, and `w` waits for
 * the event `go`. All such workflows have the same text of `run`, as if it were wrapped or called a helper.
 */
export function withSteps(steps: string, options: object = {}) {
  return workflow({
    name: 'payout',
    input: z.string(),
    id: (id) => id,
    events: { go: z.object({}) },
    async run(w) {
      for (const word of steps.split(' '))
        if (word === 'w') await w.wait(word, 'go', { timeout: '1d' })
        else if (!word.startsWith('+') || w.since(word))
          await w.step(word.replace('+', ''), () => {})
    },
    ...options,
  })
}

/** Opens a new database. */
export async function openDeploys(t: TestContext) {
  const url = await freshPostgresUrl('workflows')
  const logs: string[] = []
  const sql = (text: string) => queryOnce(url, text)
  const until = (id: string, status: string) =>
    eventually(
      async () =>
        (await sql(`select from hf.job where run_id = '${id}' and status = '${status}'`)).length >
        0,
    )
  const start = async (workflows: readonly Workflow[], release = '') => {
    const worker = await startWorker({
      workflows,
      lease: '5m',
      environment: { DATABASE_URL: url, HOLDFAST_RELEASE: release },
      onLog: ({ level, message }) => void logs.push(`${level} ${message}`),
    })
    t.after(() => worker.drain())
    return worker
  }
  return {
    url,
    logs,
    sql,
    until,
    start,
    /** Runs a release until each of these new runs waits. */
    async begin(release: ReturnType<typeof withSteps>, ...ids: string[]): Promise<void> {
      const worker = await start([release])
      for (const id of ids) await worker.workflows.start(release, id)
      for (const id of ids) await until(id, 'scheduled')
      await worker.drain()
    },
    /** Runs a release until each of these runs has ended, and returns their statuses. */
    async finish(release: ReturnType<typeof withSteps>, ...ids: string[]): Promise<unknown[]> {
      const worker = await start([release])
      for (const id of ids) await worker.workflows.send(release, id, 'go', {})
      for (const id of ids) await until(id, 'completed')
      const runs = await Promise.all(ids.map((id) => worker.workflows.get(release, id)))
      await worker.drain()
      return runs.map((run) => run?.status)
    },
  }
}
