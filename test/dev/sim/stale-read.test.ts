/**
 * Tests the report for a program that checks a row and then changes it, without a transaction.
 */
import assert from 'node:assert/strict'
import { symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { system } from 'holdfast'
import {
  describeLastWrite,
  describeStaleRead,
} from '../../../packages/dev/src/sim/explain/diagnosis/trace-queries.ts'
import { simulateEach } from '../../../packages/dev/src/sim/index.ts'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { project } from '../../support/sim-project.ts'

const SERVER = `import { createServer } from 'node:http'
import pg from 'pg'
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
createServer(async (_, response) => {
  const { rows } = await pool.query('select remaining from coupons')
  await new Promise((resolve) => setTimeout(resolve, 1000))
  const client = await pool.connect()
  if (rows[0].remaining > 0) await client.query({ text: 'update coupons set remaining = remaining - 1;' })
  client.release()
  response.end()
}).listen(process.env.PORT)`

test('the write and the stale read are reported with their source lines', async (t) => {
  const files = await project(t, {
    'src/server.js': SERVER,
    'idle.js': `import { createServer } from 'node:http'\ncreateServer().listen(process.env.PORT)`,
    'schema.sql': 'create table coupons (remaining int); insert into coupons values (2)',
  })
  await symlink(new URL('../../../node_modules', import.meta.url), files.url('node_modules'))
  const redeemTwice = async (isConcurrent: boolean) => {
    const [result] = await simulateEach(system('plain', { services: [] }), {
      postgres: openPgliteMemory,
      programs: {
        shop: { entry: files.url('src/server.js'), schema: files.url('schema.sql') },
        idle: { entry: files.url('idle.js') },
      },
      seeds: [1],
      faults: [],
      keepTrace: true,
      workload: async (w) => {
        const first = w.request('shop', { method: 'POST', path: '/' })
        if (!isConcurrent) await first
        await Promise.all([first, w.request('shop', { method: 'POST', path: '/' })])
      },
    })
    assert.deepEqual(result?.faultTargets.databases, ['shop'], 'an unused database is no target')
    return result?.steps ?? []
  }

  const [concurrent, sequential] = [await redeemTwice(true), await redeemTwice(false)]

  assert.match(describeLastWrite(concurrent) ?? '', /`update coupons .*` \(src\/server\.js:8\)/)
  assert.equal(describeStaleRead(concurrent), '`select remaining from coupons` (src/server.js:5)')
  assert.equal(describeStaleRead(sequential), undefined)
})
