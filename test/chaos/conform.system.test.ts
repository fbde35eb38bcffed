/**
 * Runs `holdfast conform` on a Holdfast service, over mutual TLS.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { serve } from 'holdfast/services'
import { ensureCertificates } from '../../packages/dev/src/cli/certs/dev-certificates.ts'
import { mixed } from '../dev/wire/system.ts'
import { spawnCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { project } from '../support/sim-project.ts'

test('a Holdfast service passes every rule, but not under the identity of another service', async (t) => {
  const HOLDFAST_DIR = fileURLToPath((await project(t, {})).url('.'))
  const tls = await ensureCertificates(HOLDFAST_DIR, ['ledger'])
  const environment = {
    ...tls,
    PORT: '0',
    HOLDFAST_INTERNAL_HOST: '127.0.0.1',
    DATABASE_URL: await freshPostgresUrl(),
    HOLDFAST_LOG_OUTPUT: 'none',
  }
  const running = await serve(mixed, { environment })
  await using _ = { [Symbol.asyncDispose]: async () => running.drain() }
  const command = ['conform', running.services[0]?.origin ?? '', 'test/dev/wire']

  const { code, out, errors } = await spawnCli(command, { HOLDFAST_DIR })
  assert.equal(code, 0, out + errors)
  // No edge allows `forward`.
  assert.match(out, /ledger: 26 passed, 0 failed, 0 not observed, 5 skipped/)

  const other = await spawnCli(command, {
    ...tls,
    HOLDFAST_IDENTITY_LEDGER: 'spiffe://other/ledger',
  })
  assert.equal(other.code, 2, other.out + other.errors)
  assert.match(other.out, /instead of 'URI:spiffe:\/\/other\/ledger'[^]*ledger: 0 passed/)
})
