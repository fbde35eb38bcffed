/**
 * Runs one system in each `HOLDFAST_ROLE`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow, schedule } from 'holdfast'
import { command, contract, serve, service, system } from 'holdfast/services'
import { z } from 'zod'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { readConfig } from '../../src/services/config/config.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { db } from '../core/jobs/schedules/jobs/system.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'

const ran = new Set<string>()
const Item = z.object({ id: z.string() })
const studio = contract('studio', {
  open: command({ input: Item, idempotencyKey: ({ id }) => id, http: { route: 'POST /open' } }),
})
const declared = ['encode', 'mail'].map((name) =>
  job(studio, db, { name, input: Item, run: () => void ran.add(name) }),
)
const publish = workflow(studio, db, {
  name: 'publish',
  input: Item,
  id: ({ id }) => id,
  deadline: '1d',
  run: (w) => w.transaction('record', () => void ran.add('workflow')),
})
const studioService = service(studio, db, {
  authorize: { open: 'anyone' },
  jobs: declared,
  workflows: [publish],
  schedules: [schedule({ name: 'tick', cron: '* * * * * *', run: () => void ran.add('schedule') })],
  handlers: {
    async open({ input, jobs, workflows }) {
      for (const each of declared) await jobs.enqueue(each, input)
      await workflows.start(publish, input)
    },
  },
})
const app = system('app', { services: [studioService] })

test('each role does only its part of the work, and is ready', async (t) => {
  const shared = { NODE_ENV: 'test', PORT: '0', DATABASE_URL_STUDIO: await freshPostgresUrl() }
  const startAndPost = async (role: string): Promise<boolean> => {
    const running = await serve(app, { environment: { ...shared, HOLDFAST_ROLE: role } })
    t.after(() => running.drain())
    await eventually(async () => (await fetch(`${running.origin}/readyz`)).ok)
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"id":"a"}',
    }
    return (await fetch(`${running.origin}/open`, request)).ok
  }

  assert.equal(await startAndPost('requests'), true)
  assert.equal(await startAndPost('jobs:encode'), false)
  await eventually(async () => ran.has('encode'))
  assert.deepEqual([...ran], ['encode'])
  assert.equal(await startAndPost('background'), false)
  await eventually(async () => ran.size === 4)
})

test('the metrics tell the roles that run all background work from the others', async () => {
  const shared = { NODE_ENV: 'test', PORT: '0', DATABASE_URL_STUDIO: await freshPostgresUrl() }
  const port = await freePorts(1)

  for (const [role, value] of Object.entries({ requests: 0, 'jobs:encode': 0, background: 1 })) {
    const environment = { ...shared, HOLDFAST_ROLE: role, HOLDFAST_METRICS_PORT: String(port) }
    await using stack = new AsyncDisposableStack()
    stack.adopt(await serve(app, { environment }), (running) => running.drain())
    const response = await fetch(`http://127.0.0.1:${port}/metrics`, {
      headers: { connection: 'close' },
    })

    assert.match(
      await response.text(),
      new RegExp(`^holdfast_background\\{.*\\} ${value}$`, 'm'),
      role,
    )
  }
})

test('an unknown role or job is rejected', () => {
  assert.throws(() => readConfig({ HOLDFAST_ROLE: 'worker' }, app), /must be all, requests/)
  assert.throws(() => readConfig({ HOLDFAST_ROLE: 'jobs:mail,fax' }, app), /'fax'.*encode, mail/)
})

test('a role is rejected if no other process can open the database', async () => {
  const host = assembleHost({
    service: studioService,
    system: app,
    role: 'requests',
    world: nodeWorld(httpNetwork()),
    connections: { exclusive: true, acquire: async () => assert.fail(), close: async () => {} },
    migrations: [],
    resolve: () => '',
    onTelemetry() {},
  })
  await assert.rejects(host.start(), { code: 'HF_CONFIG_INVALID', message: /embedded database/ })
  await host.drain()
})
