/** Two bundles in one process each patched postgres.js, and neither saw the other's transactions. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { build } from 'esbuild'
import { job, startWorker } from 'holdfast'
import postgres from 'postgres'
import { inlineSqlInEsbuild } from '../../../../tools/inline-sql.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'

test("each copy can enqueue in a transaction, and neither commits apart from the other's", async (t) => {
  const folder = mkdtempSync(join(import.meta.dirname, '../../../../node_modules/.second-copy-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const outfile = join(folder, 'copy.mjs')
  const contents = `export { connect, job } from './index.ts'`
  const resolveDir = join(import.meta.dirname, '../../../../src')
  await build({
    stdin: { contents, resolveDir },
    outfile,
    bundle: true,
    plugins: [inlineSqlInEsbuild],
    packages: 'external',
    platform: 'node',
    format: 'esm',
  })
  const copy = await import(outfile)
  const environment = { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_LOG_OUTPUT: 'none' }
  const db = postgres(environment.DATABASE_URL)
  const [client, mail] = [copy.connect({ environment }), copy.job({ name: 'mail' })]
  const codes: unknown[] = []
  const careless = job({
    name: 'careless',
    db,
    run: ({ complete }) =>
      complete(async ({ tx }) => {
        await client.jobs
          .enqueue(mail, 'apart')
          .catch((error: unknown) => codes.push(Object(error).code))
        await client.in(tx).jobs.enqueue(mail, 'joined')
      }),
  })
  const worker = await startWorker({ jobs: [careless], environment })
  t.after(() => Promise.all([worker.drain(), client.close()]).then(() => db.end()))

  await db.begin((tx) => worker.in(tx).jobs.enqueue(careless, undefined))
  await db.begin((tx) => client.in(tx).jobs.enqueue(mail, 'own'))
  await worker.settle()

  assert.deepEqual(codes, ['HF_DB_OUTSIDE_TRANSACTION'])
  assert.equal((await client.jobs.count(mail)).count, 2)
})
