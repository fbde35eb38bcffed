/**
 * Runs checkouts on three real processes and PostgreSQL, while the processes are killed and
 * paused. Every run must end completed or compensated, money and stock must balance, and no write
 * of a replaced leader may commit.
 *
 * Each process runs all services. (failover.system.test.ts covers calls between processes.) Faults are
 * triggered by events instead of timers, so they hit work in progress on a machine of any speed:
 * a process is killed while it waits for the provider in a workflow's step, and the leader is paused
 * while it waits for the statement. Triggers in the databases record what then happens.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { type AcknowledgedOrder, load } from '../../examples/market/load.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { byLevel } from '../support/level.ts'
import { staffToken } from '../support/market-tokens.ts'
import { audit, queryRows, waitUntilSettled } from './market-audit.ts'
import { MarketInstance } from './market-instance.ts'
import { Market } from './market-process.ts'

const KILLS = Number(process.env['TEST_KILLS'] ?? byLevel({ push: 2, full: 30 }))
const PAUSES = Math.ceil(KILLS / 10)
/** The load has 16 kinds of baskets. The 33 faults of `--full` make 1,023 checkouts. */
const ORDERS_PER_FAULT = byLevel({ push: 16, full: 31 })
/** Longer than the leases of a leader and of a run, which last 10 seconds. */
const PAUSE_MS_MIN = 12_000
/** Faults wait while more checkouts than this are unfinished, so that a slow machine keeps up. */
const BACKLOG_MAX = 5 * ORDERS_PER_FAULT
const WAIT_MS_MAX = 180_000

/** Records each run that another worker had to take over, because its lease expired or its process ended. */
const RECORD_TAKEOVERS = `
  create table takeover (id text, owner text);
  create function record_takeover() returns trigger language plpgsql set search_path from current as $$
    begin insert into takeover values (old.run_id, old.owner); return null; end $$;
  create trigger takeover after update on hf.job for each row
    when (old.run_id is not null and old.owner is not null and new.owner is distinct from old.owner
          and (old.wake_at <= clock_timestamp() or new.crashes > old.crashes))
    execute function record_takeover()`

/** Records, as each round of the leader commits, its token and that of the current lease. */
const RECORD_ROUNDS = `
  create table round (place serial, token bigint, lease_token bigint);
  create function record_round() returns trigger language plpgsql as $$
    begin
      insert into round (token, lease_token)
        values (new.token, (select token from hf.lease where name like '%' || new.name));
      return null;
    end $$;
  create constraint trigger round after insert or update on hf.leader
    deferrable initially deferred for each row when (new.name = 'statement')
    execute function record_round()`

/** The reconciliation also reads the statement, so its instance could be taken for the leader. */
const POSTPONE_RECONCILIATION = `
  update hf.reconciliation set finished_at = now() + interval '1 day'
  where finished_at is not null returning name`

test('checkouts survive kills and pauses of three instances', async (t) => {
  const market = await Market.open({
    DATABASE_URL: await freshPostgresUrl(),
  })
  const chaos = new Chaos(market)
  try {
    await chaos.start()
    for (let kill = 0; kill < KILLS; kill += 1) {
      if (kill % 10 === 0) await chaos.pauseLeader()
      await chaos.kill(kill % 3)
    }
    const acknowledged = await chaos.finishOrders()
    assert.equal(acknowledged.length, (KILLS + PAUSES) * ORDERS_PER_FAULT)
    await chaos.waitUntilSettled()
    await chaos.stop()

    await audit(market, acknowledged)
    assert.ok(market.checkEdges().has('orders>payments'), 'the edge monitor was active')
    t.diagnostic(await checkHistory(market))
  } finally {
    await chaos.close()
    await market.close()
  }
})

/** Asserts that no stale leader wrote, and that the faults and all endings really occurred. */
async function checkHistory(market: Market): Promise<string> {
  const stale = `select * from (select *, lag(token) over (order by place) as previous from round) r
    where token is distinct from lease_token or token < previous`
  assert.deepEqual(await queryRows(market, 'ledger', stale), [], 'no stale leader committed')

  const count = async (service: string, what: string): Promise<number> =>
    Number((await queryRows(market, service, `select count${what}`))[0]?.['count'])
  const seen = {
    leaders: await count('ledger', '(distinct token) from round'),
    workflowsTakenOver: await count('orders', '(distinct id) from takeover'),
    processesTakenOver: await count('orders', '(distinct owner) from takeover'),
    paid: await count('orders', `(*) from orders where status = 'paid'`),
    soldOut: await count('orders', `(*) from orders where reason = 'soldOut'`),
    declined: await count('orders', `(*) from orders where reason = 'declined'`),
    voided: await count('payments', `(*) from payments where status = 'voided'`),
  }
  const summary = JSON.stringify(seen)
  assert.ok(seen.leaders > PAUSES && seen.processesTakenOver >= KILLS / 2, summary)
  assert.ok(Math.min(...Object.values(seen)) > 0, summary)
  return summary
}

/** Three instances, their customers, and the faults. */
class Chaos {
  readonly #market: Market
  readonly #instances: MarketInstance[] = []
  readonly #loads: { origin: string; conflicts: Promise<readonly string[]> }[] = []
  readonly #acknowledged: AcknowledgedOrder[] = []
  readonly #closed = new AbortController()

  constructor(market: Market) {
    this.#market = market
  }

  async start(): Promise<void> {
    for (let n = 0; n < 3; n += 1) {
      const instance = await MarketInstance.open(this.#market)
      this.#instances.push(instance)
      instance.start()
    }
    await this.#allReady()
    for (const [service, text] of Object.entries({
      orders: RECORD_TAKEOVERS,
      ledger: RECORD_ROUNDS,
    }))
      await queryRows(this.#market, service, `do $script$ begin ${text}; end $script$`)
    await eventually(async () => {
      return (await queryRows(this.#market, 'ledger', POSTPONE_RECONCILIATION)).length > 0
    }, 'the first comparison has ended')
  }

  /** Kills an instance as it calls the provider for a workflow, and restarts it. */
  async kill(index: number): Promise<void> {
    const victim = this.#instances[index] ?? assert.fail()
    await victim.ready()
    // A customer gives up after about 100 seconds, and on a slow machine an instance is starting for
    // most of the time. An order therefore meets at most two kills.
    const earlier = this.#loads.filter(({ origin }) => origin === victim.origin).slice(0, -1)
    await Promise.all(earlier.map(({ conflicts }) => conflicts))
    await eventually(async () => {
      const finished = `select count(*) from orders where status <> 'pending'`
      const [row] = await queryRows(this.#market, 'orders', finished)
      return this.#loads.length * ORDERS_PER_FAULT - Number(row?.['count']) <= BACKLOG_MAX
    }, 'the backlog shrinks')
    const { length: before } = this.#acknowledged
    const placed = this.#order(victim, 50)
    await eventually(
      () => assert.ok(this.#acknowledged.length > before, victim.output()),
      'an order is accepted',
    )
    // If other instances happen to make all the calls, it is killed after the last order.
    await Promise.race([nextRequest(victim, '/charges'), placed])
    await victim.kill()
    victim.start()
  }

  /** Pauses the leader in the middle of a round, until its successor has committed one. */
  async pauseLeader(): Promise<void> {
    await this.#allReady()
    // These orders span the five seconds until the leader's next round.
    void this.#order(await this.#nextImport(), ORDERS_PER_FAULT / 6)
    const leader = await this.#nextImport()
    leader.signal('SIGSTOP')
    const current = `select max(token)::text as token from hf.lease where name like '%statement'`
    const [lease] = await queryRows(this.#market, 'ledger', current)
    const successor = `select from round where token > ${String(lease?.['token'])}`
    await pause(PAUSE_MS_MIN)
    await eventually(async () => {
      return (await queryRows(this.#market, 'ledger', successor)).length > 0
    }, 'another leader commits')
    leader.signal('SIGCONT')
    // Let it act on its stale lease and claims before it can be killed.
    await leader.ready()
    await pause(1_000)
  }

  async finishOrders(): Promise<readonly AcknowledgedOrder[]> {
    await this.#allReady()
    const conflicts = await Promise.all(this.#loads.map((each) => each.conflicts))
    assert.deepEqual(conflicts.flat(), [], 'each key has one order')
    return this.#acknowledged
  }

  async waitUntilSettled(): Promise<void> {
    await waitUntilSettled(this.#market, this.#acknowledged, this.#instances[0])
  }

  async stop(): Promise<void> {
    await Promise.all(this.#instances.map((each) => each.stop()))
  }

  async close(): Promise<void> {
    this.#closed.abort()
    await Promise.all(this.#instances.map((each) => each.kill()))
  }

  /** Places orders at an instance. They are retried until it acknowledges them. */
  #order({ origin }: MarketInstance, ordersPerSecond: number): Promise<unknown> {
    const conflicts = load({
      origin,
      token: staffToken,
      ordersPerSecond,
      ordersMax: ORDERS_PER_FAULT,
      signal: this.#closed.signal,
      onAcknowledged: (order) => this.#acknowledged.push(order),
    }).then((report) => report.conflicts)
    this.#loads.push({ origin, conflicts })
    return conflicts
  }

  /** Resolves with the next instance that asks for the statement, before it gets a response. */
  async #nextImport(): Promise<MarketInstance> {
    const timeout = pause(WAIT_MS_MAX, undefined, { ref: false })
    const requests = this.#instances.map((each) => nextRequest(each, '/statement'))
    return (await Promise.race([...requests, timeout])) ?? assert.fail('there is no leader')
  }

  async #allReady(): Promise<void> {
    await Promise.all(this.#instances.map((each) => each.ready()))
  }
}

function nextRequest(instance: MarketInstance, prefix: string): Promise<MarketInstance> {
  return new Promise((resolve) => {
    instance.onProviderRequest = (path) => {
      if (path.startsWith(prefix)) resolve(instance)
    }
  })
}
