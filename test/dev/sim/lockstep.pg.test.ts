/**
 * Tests the simulator's PostgreSQL engine: virtual time, repeatability, faults and cleanup.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdirSync, readdirSync } from 'node:fs'
import { symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { command, contract, service, sql as database, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { scenario as ofBank } from '../../../examples/bank/bank.sim.ts'
import { banking } from '../../../examples/bank/system.ts'
import { findPrograms } from '../../../packages/dev/src/sim/database/lockstep/programs.ts'
import { buildTicketShop } from '../../failures/support/ticket-shop.ts'
import { eventually } from '../../support/eventually.ts'
import { byLevel, isFull } from '../../support/level.ts'
import { selectSimulatorPrograms } from '../../support/postgres-server.ts'
import { findProtectedRun } from '../../support/seeds.ts'
import { project } from '../../support/sim-project.ts'
import { noRows, noServices, statementScenario } from '../../support/sim-statements.ts'
import { simulateSchedule } from '../isolation/simulate-schedule.ts'
import { createNotes, notes } from './rehearsed/system.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'

selectSimulatorPrograms()

const MAIN = fileURLToPath(new URL('../../../src/cli/main.ts', import.meta.url))

async function runSteps(...statements: readonly string[]): Promise<readonly (string | null)[]> {
  const steps = statements.map((sql) => ({ session: 'a', sql }))
  return (await simulateSchedule('postgres', { setup: [], steps })).results
}

test('time, randomness and UUIDs are the same in every run of a seed, also in defaults and routines', async () => {
  const statements = [
    `create extension pgcrypto; create table t (at timestamptz default current_timestamp, id uuid default gen_random_uuid());
     create function f() returns text language plpgsql as $$ begin return localtimestamp; end $$`,
    `insert into t default values returning at, id, f(), now(), clock_timestamp(), random(), gen_random_bytes(4), 'current_date', txid_current()`,
  ]

  const [first, second] = [await runSteps(...statements), await runSteps(...statements)]

  assert.deepEqual(first, second)
  assert.match(first[1] ?? '', /^2026-01-05 .*,current_date,/)
})

test('pg_sleep takes virtual time', async (t) => {
  const scenario = await statementScenario(t, 'create table nap (length interval)', 1, () => [
    'begin',
    'select pg_sleep(8)',
    'insert into nap select clock_timestamp() - now()',
    'commit',
  ])
  const checks = {
    'it slept': noRows(
      `select from nap having count(*) filter (where length between '8s' and '9s') <> 1`,
    ),
  }

  const { violations } = await simulate(noServices, {
    ...scenario,
    database: 'postgres',
    seeds: 1,
    finally: checks,
  })

  assert.deepEqual(violations, [])
})

test('a failure after a statement that reads the real clock is reported as such, and not as a violation', async (t) => {
  const scenario = await statementScenario(t, 'create table visit (at timestamptz)', 1, () => [
    `insert into visit values ('now'::timestamptz)`,
  ])
  const options = {
    ...scenario,
    database: 'postgres',
    seeds: 1,
    finally: { 'it is empty': noRows('select from visit') },
  } as const

  const { violations, unconfirmed, engineLimits } = await simulate(noServices, options)

  assert.deepEqual([violations, unconfirmed.length], [[], 1])
  assert.match(engineLimits[0]?.reason ?? '', /the seed does not control 'now'/)
})

test('a statement that can start a real timer is listed', async (t) => {
  const scenario = await statementScenario(t, 'create table visit (at timestamptz)', 1, () => [
    `select set_config(name, '9s', true) from unnest(array['statement_timeout']) as name`,
  ])

  const { engineLimits } = await simulate(noServices, {
    ...scenario,
    database: 'postgres',
    seeds: 1,
  })

  assert.match(engineLimits[0]?.reason ?? '', /a timeout whose name is computed/)
})

test('a notification arrives after its commit, and not after a rollback', async (t) => {
  const files = await project(t, {
    'app.js': `import pg from 'pg'
const [listener, sender] = [new pg.Client(), new pg.Client()]
await listener.connect(); await sender.connect(); await listener.query('listen news')
const heard = []
listener.on('notification', ({ payload }) => heard.push(payload))
export const fetch = async () => {
  await sender.query("begin; notify news, 'lost'; rollback; begin; select pg_notify('news', 'kept')")
  await new Promise((resolve) => setTimeout(resolve, 100))
  heard.push('commit')
  await sender.query('commit')
  await new Promise((resolve) => setTimeout(resolve, 100))
  return Response.json(heard)
}`,
  })
  await symlink(new URL('../../../node_modules', import.meta.url), files.url('node_modules'))
  let heard: unknown

  await simulate(noServices, {
    database: 'postgres',
    programs: { app: { entry: files.url('app.js') } },
    seeds: 1,
    faults: [],
    workload: async (w) => (heard = (await w.request('app', { path: '/' })).json()),
  })

  assert.deepEqual(heard, ['commit', 'kept'])
})

test('a service passes with crashes and lost connections, and a seed does not depend on earlier ones', async () => {
  const options = {
    ...ofBank,
    database: 'postgres',
    faults: ['crash', 'db-connection-lost', 'process-pause'],
  } as const

  const before = await simulate(banking, { ...options, seeds: [2] })
  const { violations, faultsFired } = await simulate(banking, {
    ...options,
    seeds: byLevel({ push: [1], full: [1, 3, 4] }),
  })
  const after = await simulate(banking, { ...options, seeds: [2] })

  assert.deepEqual(violations, [])
  assert.ok(
    'crash' in faultsFired && 'db-connection-lost' in faultsFired,
    JSON.stringify(faultsFired),
  )
  assert.equal(after.traceHash, before.traceHash)
})

// On a push, `read-replicas.slow.test.ts` does this on PGlite.
if (isFull)
  test('a service with read replicas survives failovers', async () => {
    const { tickets, shop } = buildTicketShop({ sold: 'read-your-writes' })
    const faults = ['failover', 'replica-pause'] as const

    await findProtectedRun(
      {
        recorded: 7,
        searchUpTo: 4,
        isReached: ({ faultsFired }) => faults.every((kind) => kind in faultsFired),
      },
      (seeds: readonly number[]) =>
        simulate(shop, {
          database: 'postgres',
          seeds,
          standby: { tickets: '300ms' },
          faults,
          workload: async (w) => {
            for (let round = 0; round < 12; round += 1) {
              await w.client(tickets).sell.outcome({ id: `${round}` })
              await w.client(tickets).sold.outcome({})
              await w.sleep('300ms')
            }
          },
        }),
    )
  })

test('if the programs are missing, the error says how to install them', () => {
  assert.throws(() => findPrograms('/nowhere', []), {
    code: 'HF_CONFIG_INVALID',
    fix: /apt-get install postgresql.*--database pglite/,
  })
})

test('after kill -9, no process and no file is left, although a backend was stopped', async (t) => {
  const entry = new URL('programs/statements.ts', import.meta.url).href
  const files = await project(t, {
    'app.sim.js': `const kill = process.kill.bind(process, process.pid, 'SIGKILL')
export const scenario = {
  programs: { app: { entry: new URL('${entry}') } },
  faults: [],
  workload: async (w) => {
    const lock = () => w.request('app', { method: 'POST', path: '/', body: ['select pg_advisory_lock(1)', 5000] })
    void lock(), void lock()
    await w.sleep('1s')
    kill()
  },
}`,
  })
  const folder = fileURLToPath(files.url('tmp'))
  mkdirSync(folder)
  chmodSync(fileURLToPath(files.url('.')), 0o755)
  const args = [...NODE_FLAGS, MAIN, 'sim', 'app.sim.js', '--seeds', '1', '--database', 'postgres']
  const env = { ...process.env, TMPDIR: folder, NODE_DISABLE_COMPILE_CACHE: '1' }
  // A backend's working directory is its server's folder.
  const listProcesses = (): string =>
    execFileSync('sh', ['-c', `ls -l /proc/*/cwd 2>&1 | grep -F ${folder}; true`], {
      encoding: 'utf8',
    })

  const [, signal] = await once(
    spawn(process.execPath, args, { cwd: files.url('.'), env, stdio: 'ignore' }),
    'exit',
  )

  assert.equal(signal, 'SIGKILL')
  await eventually(
    async () => readdirSync(folder).length === 0 && listProcesses() === '',
    'the server is gone',
  )
})

test('a write to the rows of another bucket is reported, and a write to its own rows is not', async () => {
  const insert = `insert into notes values ($1, 'a')`
  const steps = [
    { owner: 'ada', text: insert },
    { owner: 'ben', text: insert },
    { owner: 'ada', text: 'delete from notes' },
  ]

  const { violations } = await simulate(createNotes(), {
    database: 'postgres',
    seeds: [1],
    faults: [],
    async workload(w) {
      const client = w.client(notes, { principal: { id: 'ada', tenant: 'ada' } })
      for (const [index, step] of steps.entries())
        await client.write.outcome(step, { idempotencyKey: `k${index}` })
    },
  })

  assert.match(
    violations[0]?.detail ?? '',
    /wrote rows of notes outside its bucket \d+: delete from notes/,
  )
})

test('another transaction can come between statements that were sent together', async (t) => {
  const folder = await project(t, {
    'migrations/0001_step.sql': 'create table step (n serial, id int)',
  })
  const walks = contract('walks', { walk: command({ input: z.int() }) })
  const walker = service(walks, database({ migrations: folder.url('migrations/') }), {
    handlers: {
      walk({ tx, input }) {
        tx.defer('insert into step (id) values ($1)', [input])
        tx.defer('insert into step (id) values ($1)', [input])
      },
    },
  })

  const { violations } = await simulate(system('walks', { services: [walker] }), {
    database: 'postgres',
    seeds: 2,
    faults: [],
    async workload(w) {
      await Promise.all(Array.from({ length: 20 }, (_, id) => w.client(walks).walk(id)))
    },
    finally: {
      adjacent: async ({ sql }) =>
        (await sql('walks')`select id from step group by id having max(n) - min(n) > 1`).length ===
        0,
    },
  })

  assert.equal(violations[0]?.check, 'adjacent')
})

if (isFull)
  test('the command uses PostgreSQL because it is installed, and says so', async (t) => {
    const files = await project(t, {
      'app.sim.js': `export const scenario = { programs: {}, allow: { emptyWorkload: true }, workload: (w) => w.sleep('1s') }`,
    })

    const { output } = await files.node(MAIN, 'sim', '--seeds', '1')

    assert.match(output, /steps on PostgreSQL/)
    assert.match((await files.sim('--seeds', '1')).output, /steps on PGlite/)
  })
