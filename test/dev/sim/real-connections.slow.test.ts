/** `holdfast sim` never connects to DATABASE_URL, whatever the modules that it loads do. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { inspect } from 'node:util'
import { simulate } from 'holdfast-dev/sim'
import { loadTarget } from '../../../packages/dev/src/cli/sim/load-target.ts'
import { projectWithPackages } from '../../support/sim-project.ts'

/** Points DATABASE_URL at a listener that counts its connections. */
async function listenAsDatabase(t: TestContext): Promise<{ readonly connections: number }> {
  const seen = { connections: 0 }
  const server = createServer((socket) => {
    seen.connections += 1
    socket.destroy()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const previous = process.env['DATABASE_URL']
  process.env['DATABASE_URL'] = `postgres://app@127.0.0.1:${Object(server.address()).port}/app`
  t.after(() => {
    if (previous === undefined) delete process.env['DATABASE_URL']
    else process.env['DATABASE_URL'] = previous
    server.close()
  })
  return seen
}

test('a jobs.ts that exports a pool with a hook runs without a real connection', async (t) => {
  const database = await listenAsDatabase(t)

  const { system, scenario } = await loadTarget(
    fileURLToPath(new URL('exported-pool', import.meta.url)),
  )
  const result = await simulate(system, { ...scenario, seeds: 1 })

  assert.deepEqual(result.violations, [])
  assert.ok(result.jobs.some(({ job, attempts }) => job === 'worker#greet' && attempts > 0))
  assert.equal(database.connections, 0)
})

const QUERIES = {
  pg: "new driver.Pool({ connectionString: process.env.DATABASE_URL }).query('select 1')",
  postgres: 'driver(process.env.DATABASE_URL)`select 1`',
}

for (const [driver, query] of Object.entries(QUERIES))
  test(`top-level code that a scenario imports cannot connect with ${driver}`, async (t) => {
    const database = await listenAsDatabase(t)
    const files = await projectWithPackages(t, {
      'jobs.js': `import driver from '${driver}'\nawait ${query}`,
      'app.sim.js': "import './jobs.js'\nexport const scenario = {}",
    })

    await assert.rejects(loadTarget(fileURLToPath(files.url('.'))), (error) =>
      inspect(error).includes('the simulator has blocked a connection'),
    )
    assert.equal(database.connections, 0)
  })
