/**
 * The library needs no folder but `core`.
 */
import assert from 'node:assert/strict'
import { cp, readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../support/databases.ts'
import { projectWithPackages } from '../../support/sim-project.ts'

test("the README's program runs as it is printed, from a copy of the core", async (t) => {
  const [program] = /(?<=^```ts\n)[^]+?(?=^```)/m.exec(await readFile('README.md', 'utf8')) ?? []
  const files = await projectWithPackages(t, {
    // A package resolves its own name before it looks into `node_modules`.
    'package.json': '{ "name": "holdfast", "type": "module", "exports": "./src/index.ts" }',
    'main.ts': `
      ${program}
      await workflows.wait(payout, 'payout-1', { timeout: '5m' })
      const { work } = await import('./payouts/jobs.ts')
      await (await startWorker(work)).drain()
      console.log(import.meta.resolve('holdfast') === import.meta.resolve('./src/index.ts'))
      process.exit()`,
    'database.js': `process.env.DATABASE_URL = '${await freshPostgresUrl()}'`,
  })
  for (const path of ['index.ts', 'core'])
    await cp(`src/${path}`, files.url(`src/${path}`), { recursive: true })
  for (const path of ['jobs.ts', 'db.ts'])
    await cp(`examples/payouts/${path}`, files.url(`payouts/${path}`))

  const exit = await files.node('--import=./database.js', 'main.ts')

  assert.equal(exit.code, 0, exit.output)
  assert.match(exit.output, /^reserved payout-1\npaid payout-1 \S+\ntrue\n$/)
})
