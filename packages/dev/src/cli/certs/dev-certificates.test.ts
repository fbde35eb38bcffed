import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { mkdtempDisposableSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { nodeClock } from 'holdfast/internal'
import { ensureCertificates } from './dev-certificates.ts'

test('concurrent starts share one CA, and certificates are replaced only when necessary', async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'holdfast-certs-'))
  const path = (file: string): string => join(directory.path, 'certs', file)
  const read = (file: string): X509Certificate => new X509Certificate(readFileSync(path(file)))
  const ensure = async (name: string): Promise<string> => {
    await ensureCertificates(directory.path, [name])
    return read(`${name}.pem`).fingerprint
  }

  const [first] = await Promise.all([ensure('orders'), ensure('ledger')])
  for (const file of ['orders.pem', 'ledger.pem'])
    assert.ok(read(file).verify(read('ca.crt').publicKey))
  for (const file of ['orders.pem', 'ca.key']) assert.equal(statSync(path(file)).mode & 0o077, 0)
  assert.doesNotMatch(readFileSync(path('ca.crt'), 'utf8'), /PRIVATE/)
  assert.equal(await ensure('orders'), first)

  t.mock.timers.enable({ apis: ['Date'], now: nodeClock.wallMs() + 16 * 86_400_000 })
  assert.notEqual(await ensure('orders'), first)

  rmSync(path('ca.key'))
  await ensure('orders')
  assert.ok(read('orders.pem').verify(read('ca.crt').publicKey))
})
