/**
 * Tests that the functions of a handler's context act for their own operation when a shared queue
 * runs them in the async context of another one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, withPrepare, workflow } from 'holdfast'
import { command, contract, edge, query, service } from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { z } from 'zod'
import { insideTransaction } from '../../../src/core/db/transaction-context.ts'
import { createClient } from '../../../src/calls/client/client.ts'
import { wrapFunctions } from '../../../src/calls/client/wrap.ts'
import { currentPrincipal, runInContext } from '../../../src/core/telemetry/context.ts'
import { newTrace } from '../../../src/core/telemetry/trace-context.ts'
import { Deadline } from '../../../src/core/base/time/deadline.ts'
import { manualDatabase, noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import type { ServiceContext } from '../../../src/services/context/service-context.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { bearer, startHarness } from './harness.ts'
import { holdfast } from '../../support/holdfast.ts'
import { WorkflowEngine } from '../../../src/core/workflows/engine.ts'
import { JobEngine } from '../../../src/core/jobs/engine.ts'
import { createWorkflowHooks } from '../../../src/core/client/workflow-hooks.ts'

const principal = z.object({ id: z.string(), tenant: z.string().optional() })
const shape = { input: z.object({}), output: z.unknown() }
const back = contract('back', { who: query(shape) }, { principal })
const toBack = edge(back, { deadline: '5s' })
const backService = service(back, noDatabase, {
  handlers: { who: ({ principal: user }) => user?.id ?? 'anonymous' },
})
const authenticate = apiKey({
  toPrincipal: ({ credential }) => ({ id: credential, tenant: credential }),
})

const observe = (): string => currentPrincipal()?.id ?? 'anonymous'

/** Runs a job as a queue would after a job of another user, whose deadline has passed. */
async function inQueue<T>(world: ManualWorld, job: () => Promise<T>): Promise<T> {
  const other = {
    trace: newTrace(world.random),
    deadline: Deadline.in(world.clock, 0),
    principal: { id: 'other' },
    operation: 'front.other',
  }
  return runInContext(other, async () => insideTransaction(job))
}

test('every function of a command and of a query acts for its own user', async (t) => {
  const world = new ManualWorld()
  const database = await manualDatabase(world, 'select 1')
  t.after(async () => database.close())
  await migrate(database, [{ number: 1, name: 'tables', sql: 'select 1' }], ALL_FEATURES)
  const emittedFor: string[] = []
  const orderingKey = (): string => String(emittedFor.push(observe()))
  const front = contract(
    'front',
    {
      save: command({ ...shape, http: { route: 'POST /save' } }),
      show: query({ ...shape, http: { route: 'GET /show' } }),
      saved: event({ payload: z.null(), orderingKey }),
    },
    { principal },
  )
  const flow = workflow(front, noDatabase, {
    name: 'flow',
    input: z.string(),
    id: (id) => id,
    run: async () => {},
  })
  // Each user is a tenant, and has a completed run that no other can reach.
  for (const id of ['ada', 'ben'])
    await holdfast.in(database, { principal: { id, tenant: id } }).workflows.start(flow, 'own')
  await database.query(`update hf.job set status = 'completed'`)
  const frontService = service(front, noDatabase, {
    workflows: [flow],
    uses: [toBack],
    authenticate,
    authorize: { save: 'authenticated', show: 'authenticated' },
    handlers: {
      save: withPrepare(
        async (context) =>
          inQueue(world, async () => ({
            read: await context.read(observe),
            call: await context.call(toBack.who, {}),
            outcome: Reflect.get(await context.call.outcome(toBack.who, {}), 'value'),
            early: (await context.workflows.get(flow, 'own'))?.startedBy,
            wait: (await context.workflows.wait(flow, 'own'))?.startedBy,
          })),
        async (context) =>
          inQueue(world, async () => {
            context.emit.saved(null)
            await context.workflows.start(flow, 'new')
            return {
              ...context.prepared,
              get: (await context.workflows.get(flow, 'own'))?.startedBy,
              start: (await context.workflows.get(flow, 'new'))?.startedBy,
              cancel: (await context.workflows.cancel(flow, 'own')) === 'too-late' && 'ada',
            }
          }),
      ),
      show: async (context) =>
        inQueue(world, async () => (await context.workflows.get(flow, 'own'))?.startedBy),
    },
  })
  // The hooks need nothing else from the context of a host.
  const runtime = { database, world } as Partial<ServiceContext> as ServiceContext
  const hooks = createWorkflowHooks(new WorkflowEngine(runtime, new JobEngine(runtime)))
  const { send } = await startHarness(world, [frontService, backService], {
    hooks: [hooks],
    database,
  })

  const saved = await send('POST /save', bearer('ada'))

  const names = ['read', 'call', 'outcome', 'early', 'wait', 'get', 'start', 'cancel']
  assert.deepEqual(JSON.parse(saved.text), Object.fromEntries(names.map((name) => [name, 'ada'])))
  assert.deepEqual(emittedFor, ['ada'])
  assert.equal((await send('GET /show', bearer('ben'))).text, '"ben"')
})

test('createClient and wrap use a principal only if the call passes one', async () => {
  const world = new ManualWorld()
  await startHarness(world, [
    service(contract('idle', {}), noDatabase, { handlers: {} }),
    backService,
  ])
  const call = createClient({ world, resolve: () => 'http://back:1' })
  const wrapped = wrapFunctions(toBack, { who: observe }, { world })
  const options = { principal: { id: 'ada' } }
  const trace = newTrace(world.random)
  const ambient = { trace, deadline: undefined, principal: { id: 'other' }, operation: 'a.b' }

  const users = await runInContext(ambient, async () => [
    await call(toBack.who, {}),
    await wrapped.who({}),
    await call(toBack.who, {}, options),
    await wrapped.who({}, options),
  ])

  assert.deepEqual(users, ['anonymous', 'anonymous', 'ada', 'ada'])
})
