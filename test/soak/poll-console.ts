/** Reads the console of `failing-work.ts` as its open pages do. */
import assert from 'node:assert/strict'
import type { JobRoutes } from '../../src/console/api/jobs.ts'
import type { OverviewRoutes } from '../../src/console/api/overview.ts'
import type { WorkflowRoutes } from '../../src/console/api/workflows.ts'

type Routes = JobRoutes & OverviewRoutes & WorkflowRoutes
type Page = 'overview' | 'charts' | 'errors' | 'jobs' | 'job' | 'workflows' | 'workflow'

/** Throws if a request fails, or if the console does not show the failures. */
export async function pollConsole(origin: string): Promise<void> {
  async function read<Name extends Page>(
    api: Name,
    parameters: Record<string, string> = {},
  ): Promise<Routes[`GET /api/${Name}`]['response']> {
    const query = new URLSearchParams({ api, ...parameters }).toString()
    const response = await fetch(`${origin}/?${query}`, { signal: AbortSignal.timeout(30_000) })
    const text = await response.text()
    assert.ok(response.ok, `the console responded to ${query} with ${response.status}: ${text}`)
    return JSON.parse(text)
  }

  const { queues } = await read('overview')
  const { service } = queues[0] ?? assert.fail('the console shows no queue')
  for (const period of ['hour', 'day', 'week']) {
    const { points } = await read('charts', { service, name: 'mail', period })
    assert.ok(
      points.some(({ errors }) => errors > 0),
      `the console's chart of the ${period} shows no failed attempt`,
    )
  }
  assert.ok((await read('errors')).groups.length > 0, 'the console shows no error')

  for (const [list, page, name] of [
    ['jobs', 'job', 'mail'],
    ['workflows', 'workflow', 'upload'],
  ] as const) {
    const { items } = await read(list, { service, name })
    const { id } = items[0] ?? assert.fail(`the console lists no ${page}`)
    await read(page, { service, name, id })
  }
}
