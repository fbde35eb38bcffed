/**
 * Tests the checks of `holdfast doctor` for etcd, NATS, certificates and addresses.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { diagnose } from '../../../packages/holdfast/src/cli/doctor/doctor.ts'
import { startEtcd } from '../../support/etcd-server.ts'
import { waitFor } from '../../support/leaders/wait-for.ts'
import { NatsCluster } from '../../support/nats-server.ts'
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
  waitFor(`${name} matches ${pattern}`, async () => pattern.test(await check(name, environment)))

async function createStream(servers: readonly string[]): Promise<void> {
  const connection = await connect({ servers: [...servers] })
  await using stack = new AsyncDisposableStack()
  stack.defer(() => connection.close())
  const name = 'holdfast-vaults-vault-mirror'
  const add = async (): Promise<boolean> => {
    await (await jetstreamManager(connection)).streams.add({ name, num_replicas: 3 })
    return true
  }
  await waitFor('the stream exists', () => add().catch(() => false))
}

describe('quorums', { concurrency: true }, () => {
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

  test('NATS passes with all replicas, and fails without a majority', async () => {
    const nats = await NatsCluster.start(3)
    await using stack = new AsyncDisposableStack()
    stack.defer(() => nats.stop())
    const environment = { HOLDFAST_NATS_URL: nats.urls.join(',') }
    await until('nats-quorum', environment, /^unknown: .*does not exist/)
    await createStream(nats.urls)
    await until('nats-quorum', environment, /^pass: /)
    const single = { ...environment, HOLDFAST_NATS_REPLICAS: '1' }
    await until('nats-quorum', single, /^fail: .*has 3 replicas, but 1/)

    await Promise.all([nats.server('n0').kill(), nats.server('n1').kill()])

    await until('nats-quorum', environment, /^fail: .*(no quorum|does not respond)/)
  })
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
  assert.match(await check('certificate', { NODE_ENV: 'production' }), /^fail: /)
  assert.match(await check('database', { NODE_ENV: 'production' }), /^fail: /)
  assert.match(await check('database', {}), /^unknown: /)
})
