/**
 * Three real processes run many workflows on two shards, through a kill, a pause beyond their leases, a move
 * and a rolling deploy. Each run must end completed or fully compensated, with each effect once and one key per step.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { LEASE_MS_DEFAULT } from '../../src/core/queue/lease-duration.ts'
import { createMover } from '../../src/extensions/sharding/moves/mover.ts'
import { Instance, PORTS } from '../combined/deployment.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { byLevel } from '../support/level.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { declareOrders, DIGITS } from './workflows-process.ts'

const RUNS = byLevel({ push: 200, full: 5_000 })
const WAIT_MS = 180_000

test('each run ends completed or compensated, with each effect once and one key per step', async (t) => {
  await using stack = new AsyncDisposableStack()
  const sdkLog = join(
    stack.use(mkdtempDisposableSync(join(tmpdir(), 'holdfast-runs-'))).path,
    'sdk',
  )
  const urls = { a: await freshPostgresUrl(), b: await freshPostgresUrl() }
  const bank = await freshPostgresUrl()
  const environment = {
    DATABASE_URL_ORDERS: urls.a,
    DATABASE_URL_ORDERS__B: urls.b,
    DATABASE_URL_BANK: bank,
    SDK_LOG: sdkLog,
  }
  const script = new URL('workflows-process.ts', import.meta.url)
  const create = async () =>
    stack.use(new Instance(await freePorts(PORTS), environment, { script }))
  const [one, two, three] = [await create(), await create(), await create()]
  await Promise.all([one, two, three].map((each) => each.start(1)))
  const read = async <Row extends object>(text: string, from = Object.values(urls)) =>
    (await Promise.all(from.map((url) => queryOnce<Row>(url, text)))).flat()

  // Each fault begins while the instance is in a step.
  const phases: readonly (readonly [victim: Instance, fault: () => Promise<unknown>])[] = [
    [one, () => one.stop('SIGKILL').then(() => one.start(1))],
    [
      two,
      async () => {
        two.child.kill('SIGSTOP')
        await sleep(LEASE_MS_DEFAULT + 3_000)
        two.child.kill('SIGCONT')
      },
    ],
    [three, () => moveTwoBuckets(urls)],
    [
      one,
      async () => {
        for (const each of [one, two]) await each.stop('SIGTERM').then(() => each.start(2))
      },
    ],
    [three, () => three.stop('SIGTERM').then(() => three.start(2))],
  ]
  const customers = new Customers([one, two, three], t.signal)
  const size = RUNS / phases.length
  for (const [index, [victim, fault]] of phases.entries())
    await Promise.all([
      once(victim.child, 'message', { signal: AbortSignal.timeout(WAIT_MS) }).then(fault),
      forEachTen(index * size, size, (first) => customers.place(first, victim)),
      index > 0 && forEachTen((index - 1) * size, size, (first) => customers.decide(first)),
    ])
  await forEachTen(RUNS - size, size, (first) => customers.decide(first))
  const unfinished = 'select run_id, status, error from hf.job where expires_at is null limit 3'
  await eventually(async () => assert.deepEqual(await read(unfinished), []))

  const runs = await read<{ number: number; isCompleted: boolean }>(
    `select run_id::int as number, error is null as "isCompleted" from hf.job where status = 'completed'`,
  )
  const rows = await read<Effect>('select number, what from effect', [...Object.values(urls), bank])
  const calls = readFileSync(sdkLog, 'utf8').trim().split('\n')
  // The SDK applies each key once, so a step with two keys has two effects.
  const applied = [...new Set(calls)].map((line) => line.split(' '))
  const effects = Map.groupBy(
    [...rows, ...applied.map(([number, what = '']) => ({ number: Number(number), what }))],
    ({ number }) => number,
  )
  assert.deepEqual([runs.length, effects.size], [RUNS, RUNS])
  assert.equal(new Set(applied.map(([, , key]) => key)).size, applied.length, 'steps share a key')
  for (const { number, isCompleted } of runs) {
    assert.equal(isCompleted, customers.mustComplete(number) ?? isCompleted, `run ${number}`)
    const found = effects.get(number)?.map(({ what }) => what) ?? []
    const expected = isCompleted ? completedEffects(found) : compensatedEffects(found)
    assert.deepEqual([number, found.toSorted()], [number, expected.toSorted()])
  }
  const count = (what: string): number => rows.filter((each) => each.what === what).length
  const seen = {
    repeatedSteps: calls.length - applied.length,
    insured: count('insure') - count('uninsure'),
    uninsured: count('ship') - count('insure') + count('uninsure'),
    released: count('release'),
  }
  t.diagnostic(JSON.stringify(seen))
  assert.ok(Math.min(...Object.values(seen)) > 0, JSON.stringify(seen))
})

interface Effect {
  readonly number: number
  readonly what: string
}

function completedEffects(found: readonly string[]): readonly string[] {
  const added = found.includes('insure') ? ['insure'] : []
  return ['open', 'reserve', 'label', ...added, 'charge', 'ship']
}

function compensatedEffects(found: readonly string[]): readonly string[] {
  const pairs = [
    ['open', 'close'],
    ['reserve', 'release'],
    ['insure', 'uninsure'],
    ['label', 'unlabel'],
  ]
  const expected = pairs.filter((pair) => pair.some((what) => found.includes(what))).flat()
  // A step is compensated once its start is saved, even if its function has not been called.
  return ['reject', ...expected.filter((what) => what !== 'label' || found.includes(what))]
}

async function moveTwoBuckets(urls: Readonly<Record<string, string>>): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const world = nodeWorld(stack.adopt(httpNetwork(), (network) => network.close()))
  const shards = Object.entries(urls).map(([name, url]) => ({
    name,
    database: stack.adopt(openDatabase(connectPostgres({ url }), world), (each) => each.close()),
  }))
  const mover = createMover({ service: declareOrders(1), world, shards })
  const { id } = await mover.start({ buckets: [0, 2], to: 'b', maxPauseMs: 60_000 })
  const { status, error } = await mover.run(id)
  assert.equal(status, 'completed', error)
}

/** Calls `work` with the first of each ten numbers, for two of them at a time. */
async function forEachTen(
  from: number,
  count: number,
  work: (first: number) => Promise<void>,
): Promise<void> {
  const firsts = Array.from({ length: count / 10 }, (_, index) => from + index * 10).values()
  const drain = async (): Promise<void> => {
    for (const first of firsts) await work(first)
  }
  await Promise.all([drain(), drain()])
}

/** Each customer has ten orders, and repeats a request until an instance has acknowledged it. */
class Customers {
  readonly #instances: readonly Instance[]
  readonly #signal: AbortSignal
  readonly #racedCancels = new Map<number, string | undefined>()

  constructor(instances: readonly Instance[], signal: AbortSignal) {
    this.#instances = instances
    this.#signal = signal
  }

  async place(first: number, preferred: Instance): Promise<void> {
    await this.#send('start', first, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9], preferred)
    await this.#send('cancel', first, [DIGITS.canceledAtOnce])
  }

  async decide(first: number): Promise<void> {
    await this.#send('approve', first, [0, DIGITS.declined, DIGITS.raced, 6, 7, 8, 9])
    const [raced] = await this.#send('cancel', first, [DIGITS.raced, DIGITS.canceledLater])
    this.#racedCancels.set(first + DIGITS.raced, raced)
  }

  /** Returns `undefined` if the run was canceled during its pivot, which may still fail without an effect. */
  mustComplete(number: number): boolean | undefined {
    const raced = this.#racedCancels.get(number)
    if (raced !== undefined) return raced === 'pending' ? undefined : raced === 'too-late'
    return !Object.values(DIGITS).includes(number % 10)
  }

  async #send(
    action: string,
    first: number,
    digits: readonly number[],
    preferred?: Instance,
  ): Promise<readonly string[]> {
    const numbers = digits.map((digit) => first + digit)
    const body = JSON.stringify({ action, customer: `customer-${first}`, numbers })
    let attempt = preferred ? this.#instances.indexOf(preferred) : first
    let results: readonly string[] = []
    await eventually(async () => {
      const instance = this.#instances[attempt++ % this.#instances.length]
      const response = await fetch(`${instance?.origin}/orders`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
        signal: AbortSignal.any([this.#signal, AbortSignal.timeout(3_000)]),
      })
      const text = await response.text()
      assert.ok(response.ok, text)
      results = JSON.parse(text)
    })
    return results
  }
}
