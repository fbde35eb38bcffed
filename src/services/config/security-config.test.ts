import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertPortsAreProtected, readSecurityConfig } from './security-config.ts'

const TLS = {
  HOLDFAST_TLS_CERT: '/tls/tls.crt',
  HOLDFAST_TLS_KEY: '/tls/tls.key',
  HOLDFAST_TLS_CA: '/tls/ca.crt',
  HOLDFAST_IDENTITY: 'spiffe://shop.test/{service}',
}
const MESH = {
  HOLDFAST_MESH_HEADER: 'x-forwarded-client-cert',
  HOLDFAST_MESH_SIDECAR: '127.0.0.6',
  HOLDFAST_IDENTITY: TLS.HOLDFAST_IDENTITY,
}

function read(environment: Record<string, string>, services = ['orders']) {
  const problems: string[] = []
  const security = readSecurityConfig(environment, { services, identities: {} }, problems)
  return { security, problems: problems.join('; ') }
}

const starts = (internalHost: string, nodeEnv?: string, environment = {}): boolean => {
  try {
    assertPortsAreProtected(
      { security: read(environment).security, internalHost, opensInternalPorts: true },
      nodeEnv,
    )
    return true
  } catch {
    return false
  }
}

test('incomplete-security-config-fails: incomplete or contradictory settings are errors', () => {
  assert.deepEqual([read(TLS).problems, read(MESH).problems], ['', ''])
  const cases = [
    [{ ...TLS, HOLDFAST_TLS_CA: '' }, /also needs HOLDFAST_TLS_CA/],
    [{ ...TLS, HOLDFAST_IDENTITY: 'shop.test' }, /must look like spiffe/],
    [{ ...TLS, HOLDFAST_TLS_KEY: '-----BEGIN PRIVATE KEY-----' }, /^[^-]*not their contents$/],
    [{ ...TLS, ...MESH }, /only one of/],
    [{ ...TLS, HOLDFAST_ALLOW_PLAINTEXT: 'true' }, /only one of/],
    [{ HOLDFAST_IDENTITY: TLS.HOLDFAST_IDENTITY }, /has no effect/],
    [{ HOLDFAST_ALLOW_PLAINTEXT: 'no' }, /true or false/],
    [{ ...MESH, HOLDFAST_MESH_HEADER: 'holdfast-caller' }, /HOLDFAST_MESH_HEADER must be/],
    [{ ...MESH, HOLDFAST_MESH_SIDECAR: '0.0.0.0/0' }, /HOLDFAST_MESH_SIDECAR must list/],
  ] as const
  for (const [environment, problem] of cases) assert.match(read(environment).problems, problem)
})

test('several services in one process cannot share an identity', () => {
  assert.match(read(TLS, ['a', 'b']).problems, /must contain \{service\}/)
  assert.match(read(MESH, ['a', 'b']).problems, /must select one service/)
})

test('plain text needs permission, development or a test, even on a loopback address', () => {
  for (const host of ['127.0.0.1', '0.0.0.0']) {
    for (const nodeEnv of [undefined, '', 'staging', 'production'])
      assert.ok(!starts(host, nodeEnv), `${host} ${nodeEnv}`)
    for (const nodeEnv of ['development', 'test']) assert.ok(starts(host, nodeEnv))
  }
  for (const environment of [TLS, MESH, { HOLDFAST_ALLOW_PLAINTEXT: 'true' }])
    assert.ok(starts('0.0.0.0', 'production', environment))
})
