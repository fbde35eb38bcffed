/**
 * The examples, each with one mistake that a review could miss.
 */
import type { Bug } from './bug.ts'

const MARKET = 'examples/market'
const CHAT = 'examples/chat'
const HOMEGROWN = 'examples/homegrown/fixed'

export const bugsOfExamples: readonly Bug[] = [
  {
    name: 'lost-update',
    what: 'The bank reads a balance, computes, and writes what it computed.',
    folder: 'examples/bank',
    changes: [
      {
        file: 'examples/bank/service.ts',
        right: 'type MoveMoney, moveAtomically }',
        wrong: 'type MoveMoney, moveWithoutLock as moveAtomically }',
      },
    ],
  },
  {
    name: 'no-idempotency',
    what: 'Each request to the card provider has a key of its own.',
    folder: MARKET,
    changes: [
      {
        file: `${MARKET}/provider/contract.ts`,
        right: 'idempotencyKey: (charge) => charge.orderId',
        wrong: 'idempotencyKey: () => crypto.randomUUID()',
      },
    ],
  },
  {
    name: 'silence-is-a-decline',
    what: 'An order whose charge was not answered is declined, though the card may be charged.',
    folder: MARKET,
    changes: [
      {
        file: `${MARKET}/payments/service.ts`,
        right: 'throw outcome.error',
        wrong: `return { declined: 'nobody answered' }`,
      },
    ],
  },
  {
    name: 'forgotten-compensation',
    what: 'The goods of a declined order do not go back on the shelf.',
    folder: MARKET,
    changes: [
      {
        file: `${MARKET}/inventory/service.ts`,
        right: `eb('available', '+', quantity)`,
        wrong: `eb('available', '+', 0)`,
      },
    ],
  },
  {
    name: 'poison-message',
    what: 'The ledger cannot digest the charge of one kind of order.',
    folder: MARKET,
    changes: [
      {
        file: `${MARKET}/ledger/service.ts`,
        right: 'select order_id, account, sign * cents',
        wrong: 'select order_id, account, case when cents > 5000 then 0 else sign * cents end',
      },
    ],
  },
  {
    name: 'order-by-wall-clock',
    what: 'Messages are stamped with the time of day alone.',
    folder: CHAT,
    changes: [
      {
        file: `${CHAT}/messages.ts`,
        right: 'Math.max(Date.now(), (rows[0]?.latest ?? 0) + 1)',
        wrong: 'Math.max(Date.now(), rows.length)',
      },
    ],
  },
  {
    name: 'shown-at-once',
    what: 'A message is shown when it arrives, whatever it answers.',
    folder: CHAT,
    changes: [
      {
        file: `${CHAT}/messages.ts`,
        right: 'if (replyTo !== null && !(await isShown(tx, replyTo))) return',
        wrong: '',
      },
    ],
  },
  {
    name: 'no-timeout',
    what: 'Whoever sends what waits in the outbox waits for an answer as long as it takes.',
    folder: HOMEGROWN,
    changes: [
      {
        file: `${HOMEGROWN}/orders.ts`,
        right: 'signal: AbortSignal.timeout(1_500),',
        wrong: '',
      },
    ],
  },
  {
    name: 'pool-leak',
    what: 'A connection goes back to its pool only if nothing failed.',
    folder: HOMEGROWN,
    changes: [
      {
        file: `${HOMEGROWN}/orders.ts`,
        right: `    await client.query('commit')
    return result
  } catch (error) {
    await client.query('rollback').catch(() => undefined)
    throw error
  } finally {
    client.release()
  }`,
        wrong: `    await client.query('commit')
    client.release()
    return result
  } catch (error) {
    await client.query('rollback').catch(() => undefined)
    throw error
  }`,
      },
    ],
  },
]
