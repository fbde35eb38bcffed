/**
 * A worker read the variables of a service. It connected to the application's replica and created a table for it, and
 * did not start if the application had a `DATABASE_REPLICA_URL_1`.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { runSql } from '../../../support/managed-postgres.ts'

const welcome = job({ name: 'welcome', run() {} })

test("a worker ignores the application's replicas, and reads only the variables on its page", async () => {
  const DATABASE_URL = await freshPostgresUrl()
  const replica = 'postgres://reader@127.0.0.1:1/app'
  const read = new Set<string>()
  const environment = new Proxy<Record<string, string>>(
    { DATABASE_URL, DATABASE_REPLICA_URL: replica, DATABASE_REPLICA_URL_1: replica },
    {
      get(variables, name: string) {
        read.add(name)
        return variables[name]
      },
    },
  )

  const worker = await startWorker({ jobs: [welcome], environment })
  await worker.drain()

  const page = readFileSync('docs/reference/library.md', 'utf8')
  const section = /^## Environment variables$[^]*?^## /m.exec(page)?.[0] ?? ''
  const isListed = (name: string): boolean =>
    section.includes(`\`${name}\``) || section.includes(`\`${name.split('_', 2).join('_')}_*\``)
  assert.ok(read.has('DATABASE_URL'))
  assert.deepEqual(
    [...read].filter((name) => !isListed(name)),
    [],
  )
  assert.deepEqual(
    await runSql(DATABASE_URL, "select from pg_tables where tablename = 'heartbeat'"),
    [],
  )
})
