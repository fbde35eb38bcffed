/**
 * Tests that a user's request reaches no job or run of another user of the same tenant.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { job, workflow } from 'holdfast'
import { apiKey } from 'holdfast/auth'
import { serverSentEvents, watchJob, watchWorkflow } from 'holdfast/http'
import {
  command,
  type CommandContext,
  contract,
  query,
  fetchHandler,
  mount,
  service,
  sql,
  system,
} from 'holdfast/services'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'

const Id = z.object({ id: z.string() })
const Action = Id.extend({ verb: z.string() })
const watched = { input: Id, output: serverSentEvents(z.string()) }
const office = contract(
  'office',
  {
    act: command({ input: Action, output: z.unknown(), http: { route: 'POST /act' } }),
    manage: command({ input: Action, output: z.unknown(), http: { route: 'POST /manage' } }),
    watchExport: query({ ...watched, http: { route: 'GET /exports/:id' } }),
    watchTrip: query({ ...watched, http: { route: 'GET /trips/:id' } }),
    follow: command({ ...watched, idempotencyKey: 'from-caller', http: { route: 'POST /follow' } }),
  },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

const exportData = job({ name: 'export', input: Id, run: () => {} })
const trip = workflow({
  name: 'trip',
  input: Id,
  id: ({ id }) => id,
  output: z.string(),
  events: { approved: z.null() },
  run: async () => {},
})

const LATER = { delay: '1d' } as const

async function act({
  input: { verb, id },
  jobs,
  workflows,
}: CommandContext<typeof office, typeof office.act, unknown>): Promise<unknown> {
  const verbs: Readonly<Record<string, () => Promise<unknown>>> = {
    enqueue: async () => (await jobs.enqueue(exportData, { id }, LATER)).id,
    getJob: async () => (await jobs.get(exportData, id))?.status ?? 'none',
    countJobs: async () => (await jobs.list(exportData, { id })).items.length,
    cancelJob: () => jobs.cancel(exportData, id),
    eraseJobs: () => jobs.erase(exportData, { id }),
    start: async () => (await workflows.start(trip, { id }, LATER)).id,
    getRun: async () => (await workflows.get(trip, id))?.startedBy ?? 'none',
    countRuns: async () => (await workflows.list(trip, { id })).items.length,
    cancelRun: () => workflows.cancel(trip, id),
    cancelRuns: () => workflows.cancel(trip, { id }),
    send: () => workflows.send(trip, id, 'approved', null),
  }
  return verbs[verb]?.()
}

const officeService = service(office, sql(), {
  authenticate: apiKey({ toPrincipal: ({ credential }) => ({ id: credential, tenant: 'acme' }) }),
  authorize: {
    act: 'authenticated',
    manage: 'authenticated',
    watchExport: 'authenticated',
    watchTrip: 'authenticated',
    follow: 'authenticated',
  },
  jobs: [exportData],
  workflows: [trip],
  acrossUsers: ['manage'],
  handlers: {
    act,
    manage: act,
    watchExport: ({ input }) => watchJob(exportData, input.id, ({ status }) => status),
    watchTrip: ({ input }) => watchWorkflow(trip, input.id),
    follow: ({ input }) => watchWorkflow(trip, input.id),
  },
})

const mounted = await mount(system('office', { services: [officeService] }), {
  environment: {
    PORT: '0',
    DATABASE_URL: await freshPostgresUrl(),
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    HOLDFAST_LOG_OUTPUT: 'none',
  },
})
after(() => mounted.drain())

function request(user: string, path: string, body?: object): Promise<Response> {
  const sent = new Request(`http://office${path}`, {
    method: body === undefined ? 'GET' : 'POST',
    headers: {
      authorization: `Bearer ${user}`,
      'content-type': 'application/json',
      'idempotency-key': 'k',
    },
    ...(body && { body: JSON.stringify(body) }),
  })
  return fetchHandler(mounted.handlePublic)(sent)
}

/** Returns the result of a verb, or the status if it has failed. */
async function run(user: string, verb: string, id: string, path = '/act'): Promise<unknown> {
  const response = await request(user, path, { verb, id })
  const result = await response.json()
  return response.ok ? result : response.status
}

test("a user cannot read or change a colleague's job", async () => {
  const id = String(await run('ada', 'enqueue', 'a'))

  assert.equal(await run('ben', 'getJob', id), 'none')
  assert.equal(await run('ben', 'countJobs', id), 0)
  assert.equal(await run('ben', 'cancelJob', id), 403)
  assert.equal(await run('ben', 'eraseJobs', id), 403)

  assert.equal(await run('ada', 'getJob', id), 'scheduled')
  assert.equal(await run('ada', 'cancelJob', id), 'canceled')
  assert.partialDeepStrictEqual(await run('ada', 'eraseJobs', id), { changed: 1 })
})

test("a user cannot read, message or change a colleague's run", async () => {
  await run('ada', 'start', 'b')

  assert.equal(await run('ben', 'getRun', 'b'), 'none')
  assert.equal(await run('ben', 'countRuns', 'b'), 0)
  for (const verb of ['send', 'cancelRun', 'cancelRuns'])
    assert.equal(await run('ben', verb, 'b'), 403, verb)

  assert.equal(await run('ada', 'getRun', 'b'), 'ada')
  assert.equal(await run('ada', 'send', 'b'), 'sent')
  assert.partialDeepStrictEqual(await run('ada', 'cancelRuns', 'b'), { changed: 1 })
})

test("a user cannot watch a colleague's job or run", async () => {
  const id = String(await run('ada', 'enqueue', 'c'))
  await run('ada', 'cancelJob', id)
  await run('ada', 'start', 'c')
  await run('ada', 'cancelRun', 'c')
  const watch = async (user: string): Promise<boolean[]> => {
    const responses = [
      await request(user, `/exports/${id}`),
      await request(user, '/trips/c'),
      await request(user, '/follow', { id: 'c' }),
    ]
    return Promise.all(responses.map(async (each) => /canceled|compensat/.test(await each.text())))
  }

  assert.deepEqual(await watch('ben'), [false, false, false])
  assert.deepEqual(await watch('ada'), [true, true, true])
})

test('an operation in `acrossUsers` reaches the work of the whole tenant', async () => {
  await run('ada', 'start', 'd')

  assert.equal(await run('ben', 'getRun', 'd', '/manage'), 'ada')
  assert.equal(await run('ben', 'send', 'd', '/manage'), 'sent')
  assert.equal(await run('ben', 'cancelRun', 'd', '/manage'), 'canceled')
})
