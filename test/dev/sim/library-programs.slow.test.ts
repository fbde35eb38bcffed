/**
 * Applications that use Holdfast as a library, as programs in the simulator.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { dependency, job, replace } from 'holdfast'
import { system } from 'holdfast/services'
import type { WorkloadContext } from 'holdfast-dev/sim'
import { z } from 'zod'
import { loadTarget } from '../../../packages/dev/src/cli/sim/load-target.ts'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import {
  findSender,
  findSenderLine,
} from '../../../packages/dev/src/sim/database/statement-origin.ts'
import type { RunControls } from '../../../packages/dev/src/sim/run/driver.ts'
import type { RunOptions } from '../../../packages/dev/src/sim/run/options.ts'
import { simulateEach } from '../../../packages/dev/src/sim/run/simulate.ts'
import { projectWithPackages } from '../../support/sim-project.ts'

const SCHEMA = 'create table notes (text text not null)'

const work = (release: string, firstStep = 'open'): string => `
const { dependency, workflow } = require('holdfast')
const pool = new (require('pg').Pool)({ connectionString: process.env.DATABASE_URL, max: 1 }).on('error', () => {})
pool.on('connect', (client) => client.on('error', () => {}))
const note = async (tx, text) => void (await tx.query('insert into notes values ($1)', [text]))
const label = dependency('label', () => '${release}')
const order = workflow({ name: 'order', db: pool, input: require('zod').string(), id: (id) => id, async run(w, id) {
  await w.transaction('${firstStep}', ({ tx, use }) => note(tx, id + ' opened by ' + use(label)))
  await w.sleep('wait', '3d')
  await w.transaction('close', ({ tx, use }) => note(tx, id + ' closed by ' + use(label)))
} })
module.exports = { pool, order, label, note }`

const WORKER = `
const { pool, order, label, note } = require('./work.cjs')
require('holdfast').startWorker({ pool, workflows: [order], dependencies: [label] }).then(
  (worker) => process.on('SIGTERM', () => worker.drain().then(() => note(pool, 'drained')).then(() => process.exit())),
  (error) => { console.error(error.message); process.exit(1) },
)`

const WEB = `
const { pool, order } = require('./work.cjs')
const holdfast = require('holdfast').connect()
async function start(id) {
  if (id === 'direct') return holdfast.workflows.start(order, id)
  const client = await pool.connect()
  await client.query('begin')
  await holdfast.in(client).workflows.start(order, id)
  await client.query(id)
  client.release()
}
require('node:http').createServer((req, res) => start(req.url.slice(1)).then(() => res.end())).listen(80)`

async function createShop(t: TestContext, currentWork = work('v2')) {
  const files = await projectWithPackages(t, {
    'schema.sql': SCHEMA,
    'v1/work.cjs': work('v1'),
    'v1/worker.cjs': WORKER,
    'v2/work.cjs': currentWork,
    'v2/worker.cjs': WORKER,
    'v2/web.cjs': WEB,
  })
  return {
    web: { entry: files.url('v2/web.cjs'), database: 'app', schema: files.url('schema.sql') },
    background: {
      entry: files.url('v2/worker.cjs'),
      previousEntry: files.url('v1/worker.cjs'),
      database: 'app',
    },
  }
}

/** Runs one seed, and returns the final rows too. */
async function simulateShop(options: RunOptions) {
  let notes: unknown[] = []
  const [result] = await simulateEach(system('shop', { services: [] }), {
    postgres: openPgliteMemory,
    seeds: [1],
    faults: [],
    startsOnPrevious: false,
    finally: {
      async read({ sql }) {
        notes = (await sql('app')`select text from notes order by text`).map(({ text }) => text)
      },
    },
    ...options,
  })
  assert.ok(result !== undefined)
  return { ...result, notes }
}

/** Runs a workload that controls its run. Also returns the operation and the line of each of the user's statements. */
async function run(
  options: RunOptions,
  workload: (w: WorkloadContext, controls: RunControls) => Promise<unknown>,
) {
  const senders = new Set<string>()
  let controls: RunControls | undefined
  const result = await simulateShop({
    driver(given) {
      controls = given
      for (const server of given.cluster.servers.values())
        server.hooks = {
          onError() {},
          onStatement({ context }, query) {
            const sender = findSender(query)
            if (sender && context) senders.add(`${context.operation} ${findSenderLine(sender)}`)
          },
        }
      return undefined
    },
    workload: async (w) => controls && workload(w, controls),
    ...options,
  })
  return { ...result, senders: [...senders] }
}

test('CommonJS web and worker processes share a database, and only committed starts are reported', async (t) => {
  const started: string[] = []
  const options: RunOptions = {
    programs: await createShop(t),
    replacements: [
      replace(
        dependency('label', () => ''),
        () => 'fake',
      ),
    ],
    onTelemetry(event) {
      if (event.type === 'workflow' && event.change === 'started') started.push(event.id)
    },
  }

  const { violations, notes, senders } = await run(options, async (w) => {
    for (const path of ['/rollback', '/commit', '/direct']) await w.request('web', { path })
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(started, ['commit', 'direct'])
  assert.deepEqual(notes, [
    'commit closed by fake',
    'commit opened by fake',
    'direct closed by fake',
    'direct opened by fake',
  ])
  assert.deepEqual(senders, ['worker:order/open v2/work.cjs:5', 'worker:order/close v2/work.cjs:5'])
})

test('a run with crashes is the same after another run', async (t) => {
  const programs = await createShop(t)
  const crash = (seed: number) =>
    simulateShop({
      programs,
      faults: ['crash', 'workflow-crash'],
      seeds: [seed],
      async workload(w) {
        await w.request('web', { path: '/direct' })
        await w.sleep('5s')
      },
    })

  const [first, other, again] = [await crash(1), await crash(2), await crash(1)]

  assert.deepEqual(first.notes, ['direct closed by v2', 'direct opened by v2'])
  assert.match(first.faultsFired.join(), /crash:background/)
  assert.match([...first.faultsFired, ...other.faultsFired].join(), /worker:order/)
  assert.notEqual(other.hash, first.hash)
  assert.equal(again.hash, first.hash)
})

async function deployDuringWait(w: WorkloadContext, controls: RunControls): Promise<void> {
  await w.request('web', { path: '/commit' })
  await w.sleep('5s')
  controls.deploy()
  assert.equal(controls.cluster.describeUnavailable().length, 2)
  while (controls.cluster.describeUnavailable().length > 0) await w.sleep('100ms')
}

test('a deploy stops the previous release with SIGTERM, and the new one continues its runs', async (t) => {
  const { violations, notes } = await run(
    { programs: await createShop(t), startsOnPrevious: true },
    deployDuringWait,
  )

  assert.deepEqual(violations, [])
  assert.deepEqual(notes, ['commit closed by v2', 'commit opened by v1', 'drained'])
})

test('a release that refuses to start is reported with its message', async (t) => {
  const programs = await createShop(t, work('v2', 'renamed'))

  const { violations } = await run({ programs, startsOnPrevious: true }, deployDuringWait)

  assert.equal(violations[0]?.check, 'the new release starts after a deploy')
  assert.match(violations[0].detail, /^background .*'order'/)
})

test('the previous version of a folder provides the previous entry of its worker', async (t) => {
  const files = await projectWithPackages(t, {
    'v1/jobs.cjs': work('v1'),
    'v2/jobs.cjs': work('v2'),
  })

  const { scenario } = await loadTarget(fileURLToPath(files.url('v2')), {
    previousPath: fileURLToPath(files.url('v1')),
  })

  assert.equal(scenario.programs?.['worker']?.previousEntry?.href, files.url('v1/jobs.cjs').href)
})

test('a step that fails without a fault is reported, and `allow` knows its workflow', async (t) => {
  const programs = await createShop(t, work('v2').replace('into notes', 'into missing'))
  const misspelled = { errors: [{ operation: 'worker:ordre/open', error: /missing/ }] }

  const { violations } = await run({ programs }, (w) => w.request('web', { path: '/commit' }))

  assert.equal(violations[0]?.check, 'worker:order/open does not fail')
  await assert.rejects(
    run({ programs, allow: misspelled }, async () => {}),
    { fix: /worker:order/ },
  )
})

const LIBRARIES = {
  'postgres.js': `const db = (await import('postgres')).default(url)
const note = async (tx, text) => void (await tx\`insert into notes values (\${text})\`)`,
  TypeORM: `const db = await new (await import('typeorm')).DataSource({ type: 'postgres', url }).initialize()
const note = async (tx, text) => void (await tx.query('insert into notes values ($1)', [text]))`,
}

for (const [name, setup] of Object.entries(LIBRARIES))
  test(`a job calls the Stripe SDK and commits through ${name}`, async (t) => {
    const files = await projectWithPackages(t, {
      'schema.sql': SCHEMA,
      'stripe.js': "export const fetch = () => Response.json({ id: 'ch_1' })",
      'src/app.js': `import { job } from 'holdfast'
import { startWorker } from 'holdfast'
import Stripe from 'stripe'
const url = process.env.DATABASE_URL
${setup}
const charge = job({ name: 'charge', db, async run({ input, idempotencyKey, complete }) {
  const { id } = await new Stripe('sk_test').charges.create({ amount: input }, { idempotencyKey })
  return complete(({ tx }) => note(tx, id))
} })
await startWorker({ jobs: [charge] })`,
    })
    const programs = {
      app: { entry: files.url('src/app.js'), schema: files.url('schema.sql') },
      stripe: { entry: files.url('stripe.js'), database: 'app' },
    }
    const charge = job({ name: 'charge', input: z.int() })

    const { violations, notes, senders } = await run(
      { programs, hosts: { 'api.stripe.com': 'stripe' } },
      async (w) => {
        await w.jobs.enqueue(charge, 1)
        await w.jobs.enqueue(charge, 2, { delay: '2d' })
      },
    )

    assert.deepEqual(violations, [])
    assert.deepEqual(notes, ['ch_1', 'ch_1'])
    assert.deepEqual(senders, ['worker#charge src/app.js:6'])
  })
