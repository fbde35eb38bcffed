/**
 * The library needs no folder but `core`.
 */
import assert from 'node:assert/strict'
import { cp, readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../support/databases.ts'
import { projectWithPackages } from '../../support/sim-project.ts'

test("the README's examples run from a copy of the core", async (t) => {
  const blocks = (await readFile('README.md', 'utf8')).match(/(?<=^```ts.*\n)[^]+?(?=^```)/gm) ?? []
  const files = await projectWithPackages(t, {
    // A package resolves its own name before it looks into `node_modules`.
    'package.json': '{ "name": "holdfast", "type": "module", "exports": "./src/index.ts" }',
    'main.ts': `
      import { connect, startWorker, workflow } from 'holdfast'
      import { z } from 'zod'
      import { work } from './payouts/jobs.ts'
      const debit = async (tx) => void console.log((await tx.query("select 'debited' as done")).rows[0].done)
      const bank = { transfer: async () => console.log('transferred') }
      ${blocks.join('\n')}
      const [worker, client, id] = [await startWorker({ workflows: [payout] }), connect(), crypto.randomUUID()]
      await client.workflows.start(payout, id)
      await client.workflows.send(payout, id, 'approved', {})
      await worker.settle()
      await worker.drain()
      await (await startWorker(work)).drain()
      console.log(import.meta.resolve('holdfast') === import.meta.resolve('./src/index.ts'))
      process.exit()`,
    'database.js': `process.env.DATABASE_URL = '${await freshPostgresUrl()}'`,
  })
  for (const path of ['index.ts', 'core'])
    await cp(`packages/holdfast/src/${path}`, files.url(`src/${path}`), { recursive: true })
  for (const path of ['jobs.ts', 'db.ts'])
    await cp(`examples/payouts/${path}`, files.url(`payouts/${path}`))

  const exit = await files.node('--import=./database.js', 'main.ts')

  assert.deepEqual(exit, { code: 0, output: 'debited\ntransferred\ntrue\n' })
})
