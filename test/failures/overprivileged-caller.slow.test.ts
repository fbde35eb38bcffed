/**
 * X3: every service may call everything.
 *
 * An attacker who controls one service has its valid identity, and tries to issue refunds and to
 * forge events with it. The invariants are those of `services/server/access-control.ts`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import { simulate, type SimulationResult, type WorkloadContext } from 'holdfast-dev/sim'
import {
  accessSystem,
  cloudEvent,
  orders,
  type Release,
  serviceOf,
} from '../support/access-system.ts'
import { findFailure } from '../support/seeds.ts'
import { protectedSeeds } from './support/protected-seeds.ts'

const stubs = { billing: () => async () => ({ status: 404, headers: {}, body: new Uint8Array() }) }

/** Returns the statuses of a legitimate charge, a refund and a forged event, all sent as `orders`. */
async function attack(release: Release): Promise<readonly number[]> {
  const statuses: number[] = []
  const workload = async (world: WorkloadContext): Promise<void> => {
    const post = async (
      target: string,
      path: string,
      body: unknown,
      type = 'json',
    ): Promise<void> => {
      const headers = { 'content-type': `application/${type}`, 'holdfast-caller': 'support' }
      const request = { method: 'POST', path, body, headers, caller: 'orders' }
      statuses.push((await world.request(target, request)).status)
    }
    await post('payments', '/payments/charge', { id: 'a' })
    await post('payments', '/payments/refund', { id: 'a' })
    await post(
      'ledger',
      '/holdfast/events',
      cloudEvent('payments.charged', 'b'),
      'cloudevents+json',
    )
  }
  const { violations } = await simulate(accessSystem(release), {
    seeds: 1,
    faults: [],
    stubs,
    workload,
    allow: { noResult: ['payments.refund', 'ledger POST /holdfast/events'] },
  })
  assert.deepEqual(violations, [])
  return statuses
}

test('a compromised service whose edge allows every operation can issue refunds', async () => {
  assert.deepEqual((await attack({ only: 'all' })).slice(0, 2), [200, 200])
})

test('with `only`, it can neither issue refunds nor forge the events of another service', async () => {
  assert.deepEqual(await attack({ only: ['charge'] }), [200, 403, 403])
})

async function deploy(
  previous: Release,
  next: Release,
  seeds: readonly number[],
): Promise<SimulationResult> {
  return simulate(accessSystem(next), {
    seeds,
    faults: [],
    stubs,
    previousVersion: accessSystem(previous),
    workload: async (world) => {
      for (let n = 0; n < 8; n += 1) {
        await world.client(orders).place.outcome({ id: `o${n}` })
        await world.sleep('1s')
      }
    },
  })
}

const LISTED: Release = { only: ['charge', 'balance'] }
const CALLED: Release = { ...LISTED, checksBalance: true }
const FAILING_SEED = 2

test('a mixed-version simulation reports a call that is released with its permission', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 8 }, (seeds) =>
    deploy({}, CALLED, seeds),
  )

  assert.match(
    JSON.stringify(violations),
    /orders>payments\.balance: HF_CALLER_DENIED.*one release before/,
  )
})

test('it passes if the permission was released first', async () => {
  const { violations } = await deploy(LISTED, CALLED, protectedSeeds(FAILING_SEED, 8))

  assert.deepEqual(violations, [])
})

test('events that an old consumer denies are all delivered after it is upgraded', async () => {
  const next = accessSystem()
  const oldLedger = { ...serviceOf(next, 'ledger'), subscriptions: [] }
  const counts = { denied: 0, dead: 0, emitted: 0, consumed: 0 }

  const { violations } = await simulate(next, {
    seeds: 4,
    faults: [],
    stubs,
    previousVersion: system('shop', { services: [oldLedger] }),
    workload: (world) => world.client(orders).place({ id: 'a' }),
    onTelemetry: (event) => {
      if (event.type === 'event.emitted') counts.emitted += 1
      if (event.type === 'event.consumed' && !event.duplicate) counts.consumed += 1
      if (event.type !== 'event.delivery_failed') return
      if (event.error.startsWith('HF_CALLER_DENIED')) counts.denied += 1
      if (event.retryInMs === undefined) counts.dead += 1
    },
  })

  assert.deepEqual(violations, [])
  assert.ok(counts.denied > 0 && counts.emitted > 0)
  assert.deepEqual([counts.dead, counts.consumed], [0, counts.emitted])
})
