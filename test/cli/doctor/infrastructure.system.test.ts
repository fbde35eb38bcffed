/**
 * Tests the checks of `holdfast doctor` for etcd, certificates and addresses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { diagnose } from '../../../src/cli/doctor/doctor.ts'
import { startEtcd } from '../../support/etcd-server.ts'
import { eventually } from '../../support/eventually.ts'
import { createCa, issueFor, SecretVolumes } from '../../support/test-pki.ts'
import { createVault } from '../../support/vault/vault.ts'

/** Returns one check as `status: detail`. */
async function check(name: string, environment: Readonly<Record<string, string>>): Promise<string> {
  const all = await diagnose(createVault('quorum'), { HOLDFAST_SERVICES: 'vault', ...environment })
  const found = all.find((each) => each.check === name)
  return `${found?.status}: ${found?.detail}`
}

/** Clusters take time to notice a change. */
const until = (name: string, environment: Record<string, string>, pattern: RegExp): Promise<void> =>
  eventually(async () => pattern.test(await check(name, environment)), `${name} matches ${pattern}`)

test('etcd passes with all members, and fails without one and without a majority', async () => {
  await using etcd = await startEtcd(3)
  const environment = { HOLDFAST_ETCD_URL: etcd.endpoints.join(',') }
  await until('etcd-quorum', environment, /^pass: /)

  await etcd.signalLeader('SIGKILL')
  await until('etcd-quorum', environment, /^fail: there is a quorum, but 1 of 3/)
  await etcd.signalLeader('SIGKILL')

  const withPassword = environment.HOLDFAST_ETCD_URL.replaceAll('//', '//root:hunter2@')
  const [lost, denied] = await Promise.all([
    check('etcd-quorum', environment),
    check('etcd-quorum', { HOLDFAST_ETCD_URL: withPassword }),
  ])
  assert.match(lost, /^fail: no endpoint reaches a quorum/)
  assert.match(denied, /^fail: (?!.*hunter2)/)
})

test('a certificate passes, unless it is untrusted, of another service or missing', async () => {
  using volumes = new SecretVolumes()
  const ca = await createCa()
  assert.match(await check('certificate', volumes.environment), /^fail: .*cannot be read/)
  volumes.write('vault', await issueFor('vault', ca), [ca])
  assert.match(await check('certificate', volumes.environment), /^pass: valid until/)
  volumes.write('vault', await issueFor('vault', ca), [await createCa()])
  assert.match(await check('certificate', volumes.environment), /^fail: .*valid root/)
  volumes.write('vault', await issueFor('mirror', ca), [ca])
  assert.match(await check('certificate', volumes.environment), /^fail: .*expected spiffe/)
})

test('a callee needs an address, unless it runs in the same process', async () => {
  assert.equal(await check('addresses', {}), 'fail: no address for mirror')
  assert.match(await check('addresses', { HOLDFAST_URL_MIRROR: 'http://mirror:4001' }), /^pass: /)
  assert.match(await check('addresses', { HOLDFAST_SERVICES: 'vault,mirror' }), /^pass: /)
})

test('in production, plain text and an embedded database without a quorum fail', async () => {
  for (const environment of [{ NODE_ENV: 'production' }, {}]) {
    assert.match(await check('certificate', environment), /^fail: /)
    assert.match(await check('database', environment), /^fail: /)
  }
  assert.match(await check('database', { NODE_ENV: 'development' }), /^unknown: /)
})
