/**
 * Q3: the simulator may be wrong too.
 *
 * The bank passes in simulation, whose database never loses a commit without such a fault. The same invariants then
 * judge a real process and a real failover. `test/cluster/short.full.test.ts` does that with many more faults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type CheckContext, simulate } from 'holdfast-dev/sim'
import { observe, scenario } from '../../examples/bank/bank.sim.ts'
import { banking } from '../../examples/bank/system.ts'
import type { Durability } from '../../src/core/model/executor.ts'
import { Instance, PORTS } from '../combined/deployment.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { queryOnce, startCluster } from '../support/postgres-cluster.ts'
import { setStandbyNames, untilReplicating } from '../support/replication.ts'

/** Sends one transfer before the standby is lost and one after. Then the primary fails, and the standby is promoted. */
async function failOver(durability: Durability) {
  await using cluster = await startCluster()
  const { primary, standby } = cluster
  await untilReplicating(primary.url)
  const environment = {
    DATABASE_URL_BANK: primary.url,
    BANK_DURABILITY: durability,
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
  }
  const script = new URL('support/bank-process.ts', import.meta.url)
  using bank = new Instance(await freePorts(PORTS), environment, { script })
  await bank.start(1)
  const acknowledged = new Set<string>()
  const transfer = async (id: string): Promise<string> => {
    const response = await fetch(`${bank.origin}/transfers`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ id, source: 'ada', target: 'ben', cents: 100 }),
    })
    if (response.ok) acknowledged.add(id)
    return response.text()
  }
  await eventually(async () => {
    const response = await transfer('replicated')
    assert.ok(acknowledged.has('replicated'), response)
  })

  if (durability === 'server') await setStandbyNames(primary.url, '')
  await standby.crash()
  const lastResponse = await transfer('unreplicated')
  await primary.crash()
  await standby.start()
  await standby.promote()

  return { lastResponse, violated: await findViolatedInvariants(standby.url, acknowledged) }
}

async function findViolatedInvariants(url: string, acknowledged: Set<string>): Promise<string[]> {
  observe(acknowledged)
  // The bank's invariants use `sql` only as a template tag, without parameters.
  const sql = ((_service: string) => (parts: TemplateStringsArray) =>
    queryOnce(url, parts.join(''))) as CheckContext['sql']
  const violated: string[] = []
  for (const [name, check] of Object.entries({ ...scenario.always, ...scenario.finally }))
    if ((await check({ sql, state: () => assert.fail() })) === false) violated.push(name)
  return violated
}

test('the simulation passes, but a real failover with asynchronous replication loses a transfer', async () => {
  const simulated = await simulate(banking, { ...scenario, seeds: 1 })
  const { violated } = await failOver('server')

  assert.deepEqual(simulated.violations, [])
  assert.deepEqual(violated, ['every acknowledged transfer is recorded'])
})

test("with a quorum, the simulation's invariants hold after the same failover", async () => {
  const { lastResponse, violated } = await failOver('quorum')

  assert.match(lastResponse, /HF_DB_(NO_QUORUM|COMMIT_UNKNOWN)/)
  assert.deepEqual(violated, [])
})
