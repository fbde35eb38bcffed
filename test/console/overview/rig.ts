/** Real workers of several releases, and a mounted console on their database. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { createConsole } from 'holdfast/console'
import { startWorker, type WorkerOptions } from 'holdfast'
import type { ErrorGroup, GroupRepair } from '../../../src/console/api/overview.ts'
import type { WorkRoutes } from '../../../src/console/route-table.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

/** Sends one request to a new console, so nothing can depend on the state of its process. */
export async function callConsole<Name extends keyof WorkRoutes>(
  url: string,
  route: Name,
  parameters: object = {},
  canReadPayloads = true,
): Promise<WorkRoutes[Name]['response']> {
  const mounted = createConsole({
    environment: { DATABASE_URL: url },
    user: () => ({ name: 'ada', canView: true, canChange: true, canReadPayloads }),
  })
  const [method = '', api = ''] = route.split(' /api/')
  const query = new URLSearchParams({ api, ...(method === 'GET' && parameters) })
  const body = method === 'GET' ? null : JSON.stringify(parameters)
  const headers = { 'content-type': 'application/json' }
  const response = await mounted.fetch(
    new Request(`http://app/?${query.toString()}`, { method, body, headers }),
  )
  await mounted.close()
  const data = JSON.parse(await response.text())
  assert.equal(response.status, 200, `${route}: ${data.error}`)
  assert.deepEqual(data.unavailable ?? [], [])
  return data
}

/** Opens a new database. */
export async function openRig(t: TestContext) {
  const url = await freshPostgresUrl('jobs')
  const service = 'worker'

  async function start(work: WorkerOptions, release = 'v1') {
    const environment = {
      DATABASE_URL: url,
      HOLDFAST_LOG_OUTPUT: 'none',
      HOLDFAST_RELEASE: release,
    }
    const worker = await startWorker({ ...work, environment })
    t.after(() => worker.drain())
    return worker
  }

  /** Follows the cursor to its end, and awaits `between` after each batch. */
  async function runBatches(
    action: 'repair' | 'dismiss',
    { name, id, hasRuns }: ErrorGroup,
    options = {},
    between?: () => Promise<unknown>,
  ) {
    const outcomes: GroupRepair['outcomes'][number][] = []
    const group = { service, name, group: id, ...(action === 'repair' && { hasRuns }) }
    const { revision } = await callConsole(url, `POST /api/errors/${action}`, {
      ...group,
      dryRun: true,
    })
    for (let after: string | null | undefined, batches = 0; after !== null; batches += 1) {
      assert.ok(batches < 20, 'the repair ends')
      const request: object = { ...group, revision, after, ...options }
      const batch = await callConsole(url, `POST /api/errors/${action}`, request)
      outcomes.push(...batch.outcomes)
      after = batch.next
      await between?.()
    }
    const idsOf = (isRepaired: boolean) =>
      outcomes.flatMap((each) => (each.isRepaired === isRepaired ? each.ids : []))
    return { outcomes, repaired: idsOf(true), leftOut: idsOf(false) }
  }

  const overview = () => callConsole(url, 'GET /api/overview')
  const groups = async () => (await callConsole(url, 'GET /api/errors')).groups
  return {
    url,
    start,
    repair: runBatches.bind(null, 'repair'),
    dismiss: runBatches.bind(null, 'dismiss'),
    overview,
    groups,
    sql: <Row extends object>(text: string) => queryOnce<Row>(url, text),
    charts: (name: string, period = 'hour') =>
      callConsole(url, 'GET /api/charts', { service, name, period }),
    groupOf: async (name: string) =>
      (await groups()).find((each) => each.name === name) ?? assert.fail(name),
    problems: async () =>
      (await overview()).queues
        .flatMap(({ name, problems }) =>
          problems.map(
            ({ kind, count, isCapped }) => `${name} ${kind} ${count}${isCapped ? '+' : ''}`,
          ),
        )
        .toSorted(),
  }
}
