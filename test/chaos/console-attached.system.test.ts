/**
 * Tests the admin API and `holdfast console` with two instances that share PostgreSQL databases.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { type RunningSystem, serve } from 'holdfast/services'
import type { RunRepair } from '../../src/console/api/workflows.ts'
import pg from 'pg'
import { cert, key } from '../support/certificate.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { project } from '../support/sim-project.ts'
import { startCommand, SYSTEM } from './console-process.ts'
import { failingOnce, repaired, store } from './console-system.ts'

const WRITE = 'w'.repeat(32)
const READ = 'r'.repeat(32)

const workflow = (id: string) => ({ service: 'shop', name: 'ship', id })

async function runSql(url: string, text: string): Promise<void> {
  const client = new pg.Client(url)
  await client.connect()
  try {
    await client.query(text)
  } finally {
    await client.end()
  }
}

test('holdfast console with two instances', async (t) => {
  const folder = await project(t, { 'system.ts': SYSTEM, 'cert.pem': cert, 'key.pem': key })
  const [certFile = '', keyFile = ''] = ['cert.pem', 'key.pem'].map((name) =>
    fileURLToPath(folder.url(name)),
  )
  const environment = {
    PORT: '0',
    DATABASE_URL_SHOP: await freshPostgresUrl(),
    DATABASE_URL_STOCK: await freshPostgresUrl(),
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    HOLDFAST_LOG_OUTPUT: 'none',
    HOLDFAST_ADMIN_PORT: '0',
    HOLDFAST_ADMIN_TOKEN: `ops:${WRITE}`,
    HOLDFAST_ADMIN_READ_TOKEN: READ,
    HOLDFAST_RELEASE: 'v1',
  }
  await using resources = new AsyncDisposableStack()
  const start = async (extra: Record<string, string>): Promise<RunningSystem> =>
    resources.adopt(
      await serve(store, { environment: { ...environment, ...extra } }),
      async (each) => each.drain(),
    )
  const secure = await start({ HOLDFAST_ADMIN_TLS_CERT: certFile, HOLDFAST_ADMIN_TLS_KEY: keyFile })
  const plain = await start({ HOLDFAST_RELEASE: 'v2' })
  const urls = [
    secure.adminOrigin?.replace('127.0.0.1', 'localhost'),
    plain.adminOrigin,
    plain.adminOrigin?.replace('http:', 'https:'),
  ]
  const args = [
    'console',
    '--port',
    '0',
    '--by',
    'ada',
    ...urls.flatMap((url = '') => ['--instance', url]),
  ]
  const variables = { NODE_EXTRA_CA_CERTS: certFile, HOLDFAST_ADMIN_TOKEN: WRITE }
  await using attached = await startCommand(folder.url('.'), args, variables)
  const admin = async (token: string, method: string, body: object): Promise<Response> =>
    fetch(`${plain.adminOrigin}/v1/${method}`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}` },
      body: JSON.stringify(body),
    })
  const states = async (): Promise<string[]> =>
    (await attached.call('GET /api/status')).instances.map(({ state }) => state)
  const ids = ['good', 'bad-label-1', 'bad-label-2', 'bad-box-1']
  failingOnce.add('bad-box-1')
  for (const [index, id] of ids.entries()) {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ id }),
    }
    assert.ok((await fetch(`${(index % 2 === 0 ? secure : plain).origin}/start`, init)).ok)
  }

  await t.test('adds up the instances, and shows the one that is unreachable', async () => {
    await eventually(async () => {
      assert.deepEqual(await states(), ['up', 'up', 'down'])
      const { edges } = await attached.call('GET /api/map', { windowMs: 3_600_000 })
      assert.equal(edges.find(({ id }) => id === 'public>shop.start')?.observed?.count, 4)
      assert.equal((await attached.call('GET /api/leaders')).leaders[0]?.state, 'held')
    })
    const { instances } = await attached.call('GET /api/status')
    assert.ok(instances[2]?.error?.includes(`Use ${plain.adminOrigin},`), `${instances[2]?.error}`)
    const fault = { edge: 'shop>stock.take', fault: { kind: 'partition' } }
    assert.equal((await attached.send('POST /api/faults/set', fault)).status, 404)
  })

  await t.test(
    'admin-token-is-checked-first, read-only-admins-cannot-write: a read-only token changes nothing and reads no payloads',
    async () => {
      const letters = { service: 'shop', edge: 'shop>stock' }
      await eventually(async () => {
        const preview = await attached.call('GET /api/dead-letters/preview', letters)
        assert.deepEqual(
          preview.letters.map(({ lastError }) => lastError.startsWith('HF_EVENT_EXPIRED')),
          [true, true, true],
        )
      })

      assert.equal((await admin('x'.repeat(32), 'poll', {})).status, 401)
      assert.equal((await admin('', 'poll', {})).status, 401)
      assert.equal((await admin(READ, 'workflows.cancel', workflow('good'))).status, 403)
      assert.equal((await admin(READ, 'deadLetters.redrive', letters)).status, 403)
      assert.equal(
        (await admin(READ, 'deadLetters.skip', { ...letters, id: 'x', reason: 'x' })).status,
        403,
      )
      assert.equal(
        (await admin(WRITE, 'deadLetters.redrive', { ...letters, key: 'x' })).status,
        400,
      )
      for (const [method, body] of [
        ['deadLetters.preview', letters],
        ['workflows.show', workflow('good')],
      ] as const) {
        assert.match(
          await (await admin(WRITE, method, body)).text(),
          /"payload":\{"id"|"input":"\{/,
        )
        assert.doesNotMatch(
          await (await admin(READ, method, body)).text(),
          /"payload":\{|"input":"/,
        )
      }
    },
  )

  await t.test('redrives only the dead letters with one cause', async () => {
    const { groups } = await attached.call('GET /api/dead-letters')
    assert.deepEqual(
      groups.map(({ count }) => count),
      [2, 1],
    )
    const { service, edge, event, cause } = groups[0] ?? assert.fail()
    repaired.add('bad-label-1').add('bad-label-2')

    const { message } = await attached.call('POST /api/dead-letters/redrive', {
      service,
      edge,
      event,
      cause,
      reason: 'fixed',
    })

    assert.equal(message, 'Redrove 2 events.')
    assert.deepEqual(
      (await attached.call('GET /api/dead-letters')).groups.map((each) => each.cause),
      [groups[1]?.cause],
    )
  })

  await t.test(
    'shows the logged cause of a dead letter, and skips it only with a reason',
    async () => {
      const hidden = 'HF_HANDLER_FAILED: see the server log for details'
      await runSql(
        environment.DATABASE_URL_SHOP,
        `update hf.waiting_event set error = '${hidden}', error_pattern = '${hidden}' where status = 'parked'`,
      )
      await eventually(async () => {
        const { groups } = await attached.call('GET /api/dead-letters')
        assert.match(
          groups[0]?.rootCause ?? '',
          /^TypeError: the box has no size \(chaos\/console-system\.ts:\d+\)/,
        )
      })
      const where = { service: 'shop', edge: 'shop>stock' }
      const { letters } = await attached.call('GET /api/dead-letters/preview', where)
      const letter = { ...where, id: letters[0]?.id ?? '' }
      const skip = async (reason: string) =>
        (await attached.send('POST /api/dead-letters/skip', { ...letter, reason })).status

      assert.equal((await admin(WRITE, 'deadLetters.skip', letter)).status, 400)
      assert.equal(
        (await admin(WRITE, 'deadLetters.skip', { ...where, reason: 'all' })).status,
        400,
      )
      assert.deepEqual(
        [await skip(' '), await skip('bad payload'), await skip('again')],
        [400, 200, 409],
      )
      assert.deepEqual((await attached.call('GET /api/dead-letters')).groups, [])
    },
  )

  await t.test('lists runs in pages, and retries, continues and abandons one', async () => {
    const first = await attached.call('GET /api/workflows', { limit: 3 })
    const second = await attached.call('GET /api/workflows', { limit: 3, cursor: first.next ?? '' })

    assert.deepEqual(
      [...first.items, ...second.items].map(({ id }) => id).toSorted(),
      ids.toSorted(),
    )
    assert.equal(second.next, null)
    async function retry(repair: RunRepair): Promise<void> {
      const { revision } = await attached.call('POST /api/workflow/retry', {
        ...repair,
        dryRun: true,
      })
      await attached.call('POST /api/workflow/retry', { ...repair, revision })
      assert.equal(
        (await attached.send('POST /api/workflow/retry', { ...repair, revision })).status,
        409,
      )
    }
    await eventually(async () => retry(workflow('bad-box-1')))
    assert.equal(
      (await attached.send('POST /api/workflow/retry', { ...workflow('missing'), dryRun: true }))
        .status,
      409,
    )
    assert.deepEqual(
      (await attached.call('GET /api/jobs')).items.filter(({ name }) => name.includes('ship')),
      [],
    )

    const run = { ...workflow('bad-box-1'), reason: 'by hand' }
    const show = () => attached.call('GET /api/workflow', workflow(run.id))
    await eventually(async () =>
      retry({
        ...run,
        assume: 'succeeded',
        step: 'pack',
        result: 'null',
      }),
    )
    await eventually(async () => assert.deepEqual((await show()).steps, ['wait']))
    await attached.call('POST /api/workflow/abandon', run)
    assert.equal((await show()).status, 'abandoned')
  })

  await t.test(
    'continues on the other instance when one stops, and audits each change',
    async () => {
      await secure.drain()
      await eventually(async () => assert.deepEqual(await states(), ['down', 'up', 'down']))

      await attached.call('POST /api/workflow/cancel', { ...workflow('good'), reason: 'a test' })
      const trigger = { service: 'stock', name: 'yearly', requestId: 'one click' }
      await attached.call('POST /api/schedule/trigger', trigger)
      assert.equal((await attached.send('POST /api/schedule/trigger', trigger)).status, 409)

      await eventually(async () =>
        assert.equal(
          (await attached.call('GET /api/workflow', workflow('good'))).status,
          'compensated',
        ),
      )
      const { entries } = await attached.call('GET /api/timeline', { kind: 'operator' })
      assert.deepEqual(new Set(entries.map(({ actor }) => actor)), new Set(['ada (token ops)']))
      assert.deepEqual(
        new Set(entries.map(({ message }) => /'(\w+)'/.exec(message)?.[1])),
        new Set(['redrive', 'skip', 'retry', 'pack', 'abandon', 'cancel', 'run']),
      )
      const deploys = await attached.call('GET /api/timeline', { kind: 'deploy' })
      assert.match(deploys.entries[0]?.message ?? '', /^Release v2 .* replacing v1/)
    },
  )

  await t.test('a service whose database is down is failing, even without traffic', async () => {
    const name = new URL(environment.DATABASE_URL_STOCK).pathname.slice(1)
    const allow = `alter database "${name}" allow_connections`
    await runSql(environment.DATABASE_URL_SHOP, `${allow} false`)
    try {
      await runSql(
        environment.DATABASE_URL_SHOP,
        `select pg_terminate_backend(pid) from pg_stat_activity where datname = '${name}'`,
      )

      await eventually(async () => {
        const node = (await attached.call('GET /api/map')).nodes.find(
          (each) => each.name === 'stock',
        )
        assert.deepEqual([node?.health, node?.outage], ['failing', 'database down'])
      })
    } finally {
      await runSql(environment.DATABASE_URL_SHOP, `${allow} true`)
    }
  })

  await t.test('--read-only rejects changes even with a read-write token', async () => {
    await using viewer = await startCommand(folder.url('.'), [...args, '--read-only'], variables)

    assert.equal(
      (await viewer.send('POST /api/workflow/cancel', workflow('bad-box-1'))).status,
      403,
    )
    // Both consoles write to one file, and neither stores a count twice.
    const { edges } = await viewer.call('GET /api/map', { windowMs: 3_600_000 })
    assert.equal(edges.find(({ id }) => id === 'public>shop.start')?.observed?.count, 4)
  })
})
