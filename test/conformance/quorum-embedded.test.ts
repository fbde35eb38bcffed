/**
 * An embedded database has no standbys, so quorum durability is accepted on it only in development and tests.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { contract, serve, service, sql } from 'holdfast/services'
import { createVault } from '../support/vault/vault.ts'

const directory = await mkdtemp(join(tmpdir(), 'holdfast-quorum-'))
after(() => rm(directory, { recursive: true, force: true }))

const start = (nodeEnv: string) =>
  serve(createVault('quorum'), {
    environment: {
      PORT: '0',
      NODE_ENV: nodeEnv,
      HOLDFAST_DIR: directory,
      HOLDFAST_SERVICES: 'vault',
      HOLDFAST_ALLOW_PLAINTEXT: 'true',
    },
  })

test('a service that needs a quorum starts on PGlite in development', async () => {
  const running = await start('development')
  await running.drain()
})

test('it does not start on PGlite in production, whatever NODE_ENV calls it', async () => {
  for (const nodeEnv of ['production', 'staging', ''])
    await assert.rejects(start(nodeEnv), /an embedded database has no standbys/)
})

test('an unknown durability is rejected', () => {
  // @ts-expect-error -- JavaScript callers have no type check.
  const database = sql({ migrations: new URL('file:///nowhere/'), durability: 'majority' })

  assert.throws(() => service(contract('vault', {}), database, { handlers: {} }), /durability/)
})
