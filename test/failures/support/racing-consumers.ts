/**
 * Two ways for the instances of a consumer to detect a duplicate message.
 *
 * The naive consumer checks and then acts. The Holdfast consumer inserts the inbox row first. The
 * instances share only the database.
 */
import { contract } from '../../../src/calls/model/contract.ts'
import { service, type Service } from '../../../src/services/model/service.ts'
import { sql, type SqlExecutor } from '../../../src/core/model/executor.ts'
import { system, type System } from '../../../src/services/model/system.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import type { Database } from '../../../src/core/db/database.ts'
import type { WireResponse } from '../../../src/core/base/world/network.ts'
import { EVENT_MEDIA_TYPE, writeEnvelope } from '../../../src/core/events/envelope/envelope.ts'
import {
  eventSystem,
  incomingRequest,
  manualWorld,
  orders,
  createTestContext,
} from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'
import { receive } from '../../support/service-server.ts'

/** A hook that runs after the handler's write and before its commit. */
export type BeforeCommit = (tx: SqlExecutor) => Promise<void>

/** Creates a barrier that releases once two callers have reached it. */
export function createBarrier(): () => Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  let waiting = 0
  return async () => {
    waiting += 1
    if (waiting === 2) resolve()
    await promise
  }
}

/** Consumes message `n` naively: checks whether it is new, then acts. */
export async function consumeNaively(
  database: Database,
  n: number,
  afterCheck: () => Promise<void>,
): Promise<void> {
  await database.transaction({ timeoutMs: 5_000 }, async (tx) => {
    const { rowCount } = await tx.query('select 1 from seen where n = $1', [n])
    await afterCheck()
    if (rowCount === 0) await tx.query("insert into seen (key, n) values ('k', $1)", [n])
  })
}

/** Resolves once the other instance is blocked on a lock that this transaction holds. */
export const waitForBlockedPeer: BeforeCommit = async (tx) => {
  const waiting = `
    select 1 from pg_locks where not granted and pg_backend_pid() = any(pg_blocking_pids(pid))`
  await eventually(async () => (await tx.query(waiting)).rowCount > 0)
}

/** Delivers message `n` to an instance of the Holdfast consumer. */
export async function deliver(
  database: Database,
  n: number,
  beforeCommit: BeforeCommit,
): Promise<WireResponse> {
  const serviceContext = createTestContext(buildConsumer(beforeCommit), {
    world: manualWorld(),
    database,
  })
  const message = {
    id: `message-${n}`,
    edge: 'orders>parcels',
    event: 'orders.placed',
    key: 'k',
    payload: { key: 'k', n },
    time: '2026-01-01T00:00:00.000Z',
    traceparent: '',
    attempt: 1,
  }
  return receive(
    serviceContext,
    incomingRequest(writeEnvelope(message, 'orders'), { 'content-type': EVENT_MEDIA_TYPE }),
  )
}

function buildConsumer(beforeCommit: BeforeCommit): {
  readonly service: Service
  readonly system: System
} {
  const parcels = service(
    contract('parcels', {}),
    sql({ migrations: new URL('file:///nowhere/') }),
    {
      handlers: {},
      subscriptions: [
        subscribe(orders.placed, async ({ tx, event }) => {
          await tx.query('insert into seen (key, n) values ($1, $2)', [event.key, event.n])
          await beforeCommit(tx)
        }),
      ],
    },
  )
  const { orders: source } = eventSystem()
  return { service: parcels, system: system('shop', { services: [source, parcels] }) }
}
