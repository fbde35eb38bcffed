/**
 * A server that requires TLS is used with TLS, or else the error says so.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, service, sql, system } from 'holdfast/services'
import { runSql, startManagedPostgres } from '../../support/managed-postgres.ts'
import { start } from './support.ts'

const bank = system('bank', { services: [service(contract('bank', {}), sql(), { handlers: {} })] })

const startWith = (url: string) => start(bank, { DATABASE_URL: url })

test('a server that requires TLS works without `sslmode`, and each refusal names its cause', async () => {
  await using server = await startManagedPostgres()
  {
    await using _ = await startWith(server.url)
    const text = `select distinct ssl from pg_stat_ssl join pg_stat_activity using (pid) where usename = 'app'`
    assert.deepEqual(await runSql(server.adminUrl, text), [{ ssl: true }])
  }
  await assert.rejects(startWith(`${server.url}?sslmode=disable`), {
    message: /no encryption/,
    fix: /require TLS/,
  })
  await assert.rejects(startWith(`${server.url}?sslmode=verify-full`), { fix: /sslrootcert/ })
  await assert.rejects(startWith(server.url.replace(':app@', ':wrong@')), { fix: /password/ })
})
