/**
 * Overrides on PostgreSQL: their validation, and their way to every instance despite restarts and
 * failed shards.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serve } from 'holdfast/services'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { declareOffice } from '../core/operate/desk/office.ts'
import { Office, startOffice, TOKENS } from '../core/operate/rig.ts'
import { depot } from '../core/operate/overrides/system.ts'

const QUIET = { onTelemetry: () => {}, onLog: () => {} }

test('an invalid override is rejected and changes nothing', async (t) => {
  const environment: Record<string, string> = { ...TOKENS, PORT: '0', HOLDFAST_ADMIN_PORT: '0' }
  for (const { name } of depot.services)
    environment[`DATABASE_URL_${name.toUpperCase()}`] = await freshPostgresUrl()
  const running = await serve(depot, { environment, ...QUIET })
  t.after(() => running.drain())
  const { origin, adminOrigin = '' } = running
  const office = new Office({ isSharded: false, origin, adminOrigin, environment })
  const valid = {
    service: 'front',
    target: 'front>middle',
    rate: 5,
    for: '1h',
    reason: 'slow',
    yes: true,
  }
  for (const [change, expected] of [
    [{ target: 'front>back' }, /unknown target/],
    [{ target: 'front>middle:submitted' }, /middle<front.submitted/],
    [{ yes: undefined }, /may repeat.*front>middle\.poke.*--yes/],
    [{ yes: false, service: 'middle', target: 'middle>back' }, /may repeat.*front>middle\.poke/],
    [{ for: '25h' }, /must expire/],
    [{ for: undefined }, /must expire/],
    [{ for: '30' }, /with a unit/],
    [{ reason: ' ' }, /needs a reason/],
    [{ rate: undefined }, /either pauses/],
    [{ pause: true }, /either pauses/],
    [{ rate: 0 }, /must be a number/],
    [{ attempts: 9 }, /can only tighten/],
    [{ concurrency: 5_000 }, /can only tighten/],
    [{ concurrency: 1.5 }, /whole number/],
    [{ target: 'front>middle.check', deadline: '6s' }, /can only tighten/],
    [{ deadline: '1s' }, /without an idempotency key/],
    [{ target: 'front#print', attempts: 1 }, /only to calls/],
    [{ tenant: '' }, /is empty/],
    [{ target: 'front', caller: 'nobody' }, /unknown caller/],
    [{ service: 'middle', target: 'middle<front.viewed' }, /could lose them/],
  ] as const) {
    const response = await office.send('overrides.set', { ...valid, ...change })
    assert.match(await response.text(), expected)
    assert.equal(response.status, 400)
  }
  const service = 'front'
  assert.equal((await office.send('overrides.clear', { service, target: 'front' })).status, 400)
  assert.deepEqual(await office.admin('audit.list', { service }), [])
  assert.deepEqual((await office.admin('overrides.list', { service })).overrides, [])

  const { notes } = await office.admin('overrides.set', valid)
  assert.match(notes.join(), /may repeat.*front>middle\.poke/)
  const { override } = await office.admin('overrides.set', { ...valid, rate: 2 })
  assert.deepEqual((await office.admin('overrides.list', { service })).overrides, [override])
  const history = await office.admin('overrides.list', { service, sinceMs: 0 })
  assert.deepEqual(
    history.overrides.map(({ endsAtMs }) => endsAtMs),
    [override.startsAtMs, override.endsAtMs],
  )
})

async function statusOf(origin: string): Promise<number> {
  const body = JSON.stringify({ id: crypto.randomUUID(), key: 'a' })
  const response = await fetch(`${origin}/open`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  })
  await response.arrayBuffer()
  return response.status
}

test('an override reaches running and new instances, and a shard that missed its end cannot revive it', async () => {
  await using started = await startOffice(true)
  const { office } = started
  const { environment, origin } = office.deployment
  const firstStatusOfNewInstance = async (): Promise<number> => {
    const running = await serve(declareOffice({ isSharded: true }), {
      environment: { ...environment, PORT: '0' },
      ...QUIET,
    })
    try {
      return await statusOf(running.origin)
    } finally {
      await running.drain()
    }
  }
  const selector = ['desk.open', '--caller', '127.0.0.1']
  const set = await office.cli(
    'overrides',
    'set',
    ...selector,
    '--pause',
    '--for',
    '1h',
    '--reason',
    'flood',
    '--yes',
  )
  assert.equal(set.code, 0, set.errors)
  await eventually(async () => assert.equal(await statusOf(origin), 429))
  assert.equal(await firstStatusOfNewInstance(), 429)

  const withoutFirstShard = new Office({
    ...office.deployment,
    environment: { ...environment, DATABASE_URL_DESK: 'postgres://nobody@127.0.0.1:1/down' },
  })
  const cleared = await withoutFirstShard.cli('overrides', 'clear', ...selector)
  assert.match(cleared.out + cleared.errors, /Only 1 of the 2 shards/)
  await eventually(async () => {
    const rows = await queryOnce(environment['DATABASE_URL_DESK'] ?? '', 'select from hf.override')
    assert.equal(rows.length, 2, 'the instance copies the change to the shard that missed it')
  })
  await eventually(async () => assert.ok((await statusOf(origin)) < 300))
  assert.ok((await firstStatusOfNewInstance()) < 300)
})

test('the lists of events, jobs and workflows say what an override holds', async () => {
  await using started = await startOffice(false)
  const { office } = started
  const pause = { pause: true, for: '1h', reason: 'incident' }
  await office.admin('overrides.set', { ...pause, service: 'books', target: 'books<desk.opened' })
  for (const target of ['desk#scan', 'desk:file', 'desk.open'])
    await office.admin('overrides.set', { ...pause, target })
  await eventually(async () => assert.equal(await statusOf(office.deployment.origin), 503))
  await office.admin('overrides.clear', { target: 'desk.open' })
  await eventually(() => office.open('last', 'a'))

  await eventually(async () => {
    const { out } = await office.cli('dead-letters', 'list')
    assert.match(out, /\d+ held with/)
    assert.doesNotMatch(out, /retrying/)
  })
  assert.match((await office.cli('jobs', 'list')).out, /^desk#scan {2}paused/)
  assert.match((await office.cli('workflows', 'list')).out, /^desk:file {2}paused/)
  assert.doesNotMatch((await office.cli('jobs', 'list', '--name', 'remind')).out, /paused/)
})
