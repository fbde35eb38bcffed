/**
 * Tests that a call takes effect once, and is undone, when a deploy changes its contract in between.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { z } from 'zod'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { ServiceHost } from '../../../src/services/host/host.ts'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import { command, contract } from '../../../src/calls/model/contract.ts'
import { compensation } from '../../../src/calls/model/compensation.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import { workflow, type Workflow } from '../../../src/core/model/workflows/workflow.ts'
import type { WorkflowSnapshot } from '../../../src/core/model/workflows/workflow-client.ts'
import { service, type Service } from '../../../src/services/model/service.ts'
import { system } from '../../../src/services/model/system.ts'
import { header } from '../../../src/core/http/headers.ts'
import type { WireResponse } from '../../../src/core/base/world/network.ts'
import { type DatabaseEngine, engines, type FreshDatabase } from '../../support/databases.ts'
import { database, defaults, log } from './rig.ts'
import { holdfast } from '../../support/holdfast.ts'
import { VirtualTime } from '../../conformance/work-queue/virtual-time.ts'

const principal = z.object({ id: z.string(), tenant: z.string() })
const shop = contract('shop', {}, { principal })
const Hold = z.object({ cents: z.int(), memo: z.string().optional() })

interface Variant {
  readonly hasNoMemo?: boolean
  readonly hasPrincipal?: boolean
  readonly key?: (input: { readonly cents: number }) => string
  readonly isPivot?: boolean
  readonly output?: z.ZodType
  /** The run waits after its call until a release sets this. */
  readonly aborts?: boolean
}

interface Release {
  readonly buy: Workflow<{ readonly id: string }>
  readonly services: readonly [Service, Service]
}

function release({ hasNoMemo, hasPrincipal, key, isPivot, output, aborts }: Variant): Release {
  // The workflow's code is shared by both schemas, and the narrower one drops `memo`.
  const input = hasNoMemo === true ? (Hold.omit({ memo: true }) as unknown as typeof Hold) : Hold
  // The workflow's code does not use the output, so its type is left out.
  const outputs: object = output === undefined ? {} : { output }
  const hold =
    key === undefined
      ? command({ input, idempotencyKey: 'from-caller', ...outputs })
      : command({ input, idempotencyKey: key, idempotencyScope: 'principal' })
  const operations = { hold, unhold: compensation('hold') }
  // The handlers do not use the principal, so both variants can share one type.
  const plain = contract('wallet', operations)
  const wallet =
    hasPrincipal === true
      ? (contract('wallet', operations, { principal }) as unknown as typeof plain)
      : plain
  const funds = edge(wallet, { only: 'all', deadline: '20s', ops: { hold: { breaker: false } } })
  const call = { cents: 500, memo: 'gift' }
  const buy = workflow(shop, database, {
    ...defaults,
    async run(w) {
      await w.call(
        'hold',
        funds.hold,
        call,
        isPivot === true ? { pivot: true } : { compensate: funds.unhold },
      )
      if (isPivot === true) return
      await w.transaction(
        'check',
        () => {
          if (aborts === true) w.abort('fraud')
          throw new Error('not decided yet')
        },
        { retry: { maxAttempts: 10_000, maxDelay: '10ms' } },
      )
    },
  })
  const callee = service(wallet, database, {
    handlers: {
      hold: async ({ tx }) => {
        await log(tx, 'hold')
        // As above.
        return (output && { id: 'h1' }) as undefined
      },
      unhold: ({ tx }) => log(tx, 'unhold'),
    },
  })
  const caller = service(shop, database, { uses: [funds], workflows: [buy], handlers: {} })
  return { buy, services: [callee, caller] }
}

/** The two services, whose databases outlive their releases. */
class Deployment implements AsyncDisposable {
  losesResponses = false
  readonly #time: VirtualTime
  readonly #pools: readonly [FreshDatabase, FreshDatabase]
  #hosts: ServiceHost[] = []
  #buy: Release['buy'] | undefined

  private constructor(pools: readonly [FreshDatabase, FreshDatabase]) {
    this.#pools = pools
    this.#time = new VirtualTime(...pools)
  }

  static async open(engine: DatabaseEngine, variant: Variant): Promise<Deployment> {
    const deployment = new Deployment([
      await engine.fresh('virtual core'),
      await engine.fresh('virtual workflows'),
    ])
    await deployment.#time.install()
    await deployment.#time
      .createProcess()
      .world.network.listen({ host: 'wallet', port: 1 }, async (request) => {
        const { losesResponses } = deployment
        const response = await deployment.#callee.handle(request)
        if (losesResponses) throw new Error('the response was lost')
        return response
      })
    await deployment.deploy(variant)
    return deployment
  }

  get #callee(): ServiceHost {
    assert.ok(this.#hosts[0])
    return this.#hosts[0]
  }

  get wallet(): ReturnType<typeof openDatabase> {
    return this.#open(0)
  }

  async deploy(variant: Variant): Promise<void> {
    await this.#stop()
    this.losesResponses = false
    const { buy, services } = release(variant)
    this.#buy = buy
    // A start is identified by its microsecond, and each reading of the clock takes one.
    await this.#shop.query('select clock_timestamp()')
    for (const index of [0, 1] as const) {
      const { connections, world } = this.#time.createProcess(this.#pools[index])
      const host = assembleHost({
        service: services[index],
        system: system('store', { services }),
        world,
        connections: {
          exclusive: false,
          acquire: (ms) => connections.acquire(ms),
          close: async () => {},
        },
        migrations: [{ number: 1, name: 'log', sql: 'create table log (n serial, line text)' }],
        resolve: (target) => `http://${target}:1`,
        onTelemetry: () => {},
      })
      this.#hosts.push(host)
      await host.start()
    }
  }

  /** Starts a run for a user, and waits until its call has taken effect. */
  async start(): Promise<void> {
    const buy = this.#buy
    assert.ok(buy)
    await this.#workflows.start(buy, { id: '1' })
    await this.#time.advanceUntil(async () => (await this.lines()).length > 0)
  }

  /** Waits until the run has recorded the success of its call. */
  async untilHeld(): Promise<void> {
    const text = `select from hf.job where checkpoint->'steps'->>0 = 'check'`
    await this.#time.advanceUntil(async () => (await this.#shop.query(text)).rowCount === 1)
  }

  /** Waits until the run has finished or needs an operator. */
  async ending(): Promise<WorkflowSnapshot<unknown>> {
    const buy = this.#buy
    assert.ok(buy)
    return this.#time.advanceUntil(async () => {
      const found = await this.#workflows.get(buy, '1')
      const hasEnded = found?.status === 'completed' || found?.status === 'compensated'
      return (hasEnded || found?.error?.includes('needs an operator') === true) && found
    })
  }

  async untilParked(): Promise<string> {
    const buy = this.#buy
    assert.ok(buy)
    return this.#time.advanceUntil(async () => {
      const found = await this.#workflows.get(buy, '1')
      return found?.status === 'parked' && (found.error ?? '')
    })
  }

  /** Sends a request with the key `k` to `wallet`, as `shop`. */
  async send(operation: string, cents: number, headers: object = {}): Promise<WireResponse> {
    return this.#callee.handle({
      method: 'POST',
      path: `/wallet/${operation}`,
      headers: {
        'content-type': 'application/json',
        [header.deadline]: '50000',
        [header.key]: 'k',
        ...headers,
      },
      caller: 'shop',
      signal: new AbortController().signal,
      readBody: () => Buffer.from(JSON.stringify({ cents })),
    })
  }

  async lines(): Promise<string[]> {
    const { rows } = await this.wallet.query<{ line: string }>('select line from log order by n')
    return rows.map(({ line }) => line)
  }

  get #shop(): ReturnType<typeof openDatabase> {
    return this.#open(1)
  }

  get #workflows(): ReturnType<typeof holdfast.in>['workflows'] {
    return holdfast.in(this.#shop, { principal: { id: 'ann', tenant: 'acme' } }).workflows
  }

  #open(index: 0 | 1): ReturnType<typeof openDatabase> {
    const { connections, world } = this.#time.createProcess(this.#pools[index])
    return openDatabase(connections, world)
  }

  async #stop(): Promise<void> {
    for (const host of this.#hosts.toReversed()) await this.#time.advanceThrough(host.drain())
    this.#hosts = []
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stop()
    await Promise.all(this.#pools.map(async (pool) => pool[Symbol.asyncDispose]()))
  }
}

const byCents = ({ cents }: { readonly cents: number }): string => String(cents)

for (const engine of engines.filter(({ isConcurrent }) => isConcurrent)) {
  describe(`${engine.name}: across a deploy`, () => {
    for (const [change, before, after] of [
      ['drops an input field', {}, { hasNoMemo: true }],
      ['adds a principal', {}, { hasPrincipal: true }],
      ['removes the principal', { hasPrincipal: true }, {}],
    ] as const) {
      test(`a call is undone after its contract ${change}`, async () => {
        await using deployment = await Deployment.open(engine, before)
        await deployment.start()

        await deployment.deploy({ ...after, aborts: true })

        assert.equal((await deployment.ending()).status, 'compensated')
        assert.deepEqual(await deployment.lines(), ['hold', 'unhold'])
      })

      test(`a pivot with a lost response runs once after its contract ${change}`, async () => {
        await using deployment = await Deployment.open(engine, { ...before, isPivot: true })
        deployment.losesResponses = true
        await deployment.start()

        await deployment.deploy({ ...after, isPivot: true })

        assert.equal((await deployment.ending()).status, 'completed')
        assert.deepEqual(await deployment.lines(), ['hold'])
      })
    }

    test("a release is refused until the operation's output schema accepts its saved output", async () => {
      const Held = z.object({ id: z.string() })
      await using deployment = await Deployment.open(engine, { output: Held })
      await deployment.start()
      await deployment.untilHeld()

      await assert.rejects(
        deployment.deploy({ output: Held.extend({ fee: z.int() }) }),
        /does not match the output of wallet\.hold: .*fee/,
      )

      await deployment.deploy({ output: Held.extend({ fee: z.int().default(0) }), aborts: true })
      assert.equal((await deployment.ending()).status, 'compensated')
    })

    test('a saved output that its schema has transformed is not parsed again', async () => {
      const output = z.object({ id: z.string() }).transform(({ id }) => id.length)
      await using deployment = await Deployment.open(engine, { output })
      await deployment.start()
      await deployment.untilHeld()

      await deployment.deploy({ output, aborts: true })

      assert.equal((await deployment.ending()).status, 'compensated')
    })

    test('a run is parked if the compensation of a successful call undoes nothing', async () => {
      await using deployment = await Deployment.open(engine, { key: byCents })
      await deployment.start()
      await deployment.untilHeld()

      await deployment.deploy({ key: ({ cents }) => `v2-${cents}`, aborts: true })

      const { status, failure, error } = await deployment.ending()
      assert.deepEqual([status, failure?.reason], ['parked', 'aborted'])
      assert.match(error ?? '', /wallet\.hold succeeded, but its compensation found nothing/)
    })

    test('a change of scope is refused before the first key, which an old instance may still store', async () => {
      await using deployment = await Deployment.open(engine, { key: byCents })

      await assert.rejects(deployment.deploy({ key: byCents, hasPrincipal: true }), {
        fix: /If the previous release has stopped/,
      })
    })

    for (const [kind, variant] of [
      ['derived', { key: byCents }],
      ['chosen', {}],
    ] as const) {
      test(`a release that changes the scope of ${kind} keys must be accepted`, async () => {
        await using deployment = await Deployment.open(engine, variant)
        await deployment.send('hold', 5)
        const next = { ...variant, hasPrincipal: true }

        await assert.rejects(deployment.deploy(next), /changes the scope .* wallet\.hold from/)
        await deployment.deploy(variant)
        await assert.rejects(deployment.deploy(next), { code: 'HF_CONFIG_INVALID' })

        await deployment.wallet.query(`delete from hf.idempotency_scope where command = $1`, [
          'wallet.hold',
        ])
        await deployment.deploy(next)
        await assert.rejects(deployment.deploy(variant), { code: 'HF_CONFIG_INVALID' })
      })
    }
  })
}

for (const engine of engines) {
  test(`${engine.name}: a compensation says whether it undid the call, also on a replay`, async () => {
    await using deployment = await Deployment.open(engine, {})
    const undo = async (headers?: object): Promise<string | undefined> =>
      (await deployment.send('unhold', 5, headers)).headers[header.undone]
    await deployment.send('hold', 5)

    assert.equal((await deployment.send('unhold', 6)).status, 422)
    // A generated key and a forwarded key never refer to the same call.
    const generated = { [header.keyGenerated]: 'true' }
    assert.deepEqual([await undo(generated), await undo(generated)], ['false', 'false'])
    assert.deepEqual([await undo(), await undo()], ['true', 'true'])
    assert.deepEqual(await deployment.lines(), ['hold', 'unhold'])
  })
}
