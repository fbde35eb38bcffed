/**
 * Twelve common mistakes in outbox and inbox implementations, each with the test that detects it.
 *
 * Tests that need two concurrent database connections run on PostgreSQL, which the simulator cannot
 * replace. Mutants that the simulator can detect are also listed in `framework-bugs.ts`.
 */
import { authorizationMutants } from './authorization-mutants.ts'
import type { Patch } from './bug.ts'
import { cutOverMutants } from './cut-over-mutants.ts'
import { leaseMutants } from './lease-mutants.ts'
import { ownClientMutants } from './own-client-mutants.ts'
import { repairMutants } from './repair-mutants.ts'
import { replicaMutants } from './replica-mutants.ts'
import { moveMutants } from './move-mutants.ts'
import { reconciliationMutants } from './reconciliation-mutants.ts'
import { workflowMutants } from './workflow-mutants.ts'
import { workQueueMutants } from './work-queue-mutants.ts'
import { scheduleMutants } from './schedule-mutants.ts'
import { tenancyMutants } from './tenancy-mutants.ts'

/** An incorrect implementation, and the test that detects it. */
export interface Mutant {
  /** The number of the mistake, such as `M1`. Variants of one mistake share a number. */
  readonly number: string
  readonly description: string
  readonly patches: readonly Patch[]
  readonly killedBy: { readonly file: string; readonly test: string }
}

/** All mutants, in the order of `docs/design/mutants.md`. */
export const mutants: readonly Mutant[] = [
  {
    number: 'M1',
    description: 'the outbox is read with a cursor over `seq`',
    patches: [
      {
        file: 'src/core/events/outbox/reader.ts',
        original: '  const held = heldParams(',
        replacement: `  watermarkOf = (queue) => ({ ...noWatermark(queue), ready: String((cursors.get(edge + queue.partition) ?? 0n) + 1n) })
  const held = heldParams(`,
      },
      {
        file: 'src/core/events/outbox/reader.ts',
        original: '  const isComplete = fetched',
        replacement: `for (const { partition, seq } of fetched) cursors.set(edge + partition, BigInt(seq))
  const isComplete = fetched`,
      },
      {
        file: 'src/core/events/outbox/reader.ts',
        original: 'function totalBytes(',
        replacement: `const cursors = new Map()

function totalBytes(`,
      },
    ],
    killedBy: {
      file: 'test/core/events/order.sql.test.ts',
      test: 'a row that takes its sequence number early and commits late is delivered',
    },
  },
  {
    number: 'M2',
    description: 'messages are ordered by transaction ID, then by `seq`',
    patches: [
      {
        file: 'src/core/events/outbox/reader.ts',
        original: 'select seq, id,',
        replacement: 'select xmin::text::bigint as xid, seq, id,',
      },
      {
        file: 'src/core/events/outbox/reader.ts',
        original: 'order by fetched.seq`',
        replacement: 'order by fetched.xid, fetched.seq`',
      },
    ],
    killedBy: {
      file: 'test/core/events/order.sql.test.ts',
      test: 'sequence-order-is-commit-order: a transaction that begins first but emits for a key second is delivered second',
    },
  },
  {
    number: 'M3',
    description: 'every relay processes every partition',
    patches: [
      {
        file: 'src/core/events/relay/partition-leases.ts',
        original: 'return this.#leases.get(leaseNameOf(partition))?.token',
        replacement: 'return this.#leases.get(leaseNameOf(partition))?.token ?? 1n',
      },
    ],
    killedBy: {
      file: 'test/core/events/order.sql.test.ts',
      test: 'with two relays, each partition is sent in order by one relay at a time',
    },
  },
  {
    number: 'M4',
    description: '`emit` does not lock the ordering key',
    patches: [removeKeyLock()],
    killedBy: {
      file: 'test/core/events/outbox.sql.test.ts',
      test: 'sequence-order-is-commit-order: the second transaction to emit for a key commits second',
    },
  },
  {
    number: 'M4',
    description: 'the key is not locked for a single event with one subscriber',
    patches: [
      {
        file: 'src/core/events/outbox/writer.ts',
        original: '  return slot === undefined\n',
        replacement: '  return slot !== null\n',
      },
    ],
    killedBy: {
      file: 'test/core/events/outbox.sql.test.ts',
      test: 'sequence-order-is-commit-order: the second transaction to emit for a key commits second when there is one subscriber',
    },
  },
  {
    number: 'M4',
    description: 'the sequence caches 50 values per connection',
    patches: [
      {
        file: 'src/core/events/outbox/tables.ts',
        original: 'create sequence hf.seq cache 1;',
        replacement: 'create sequence hf.seq cache 50;',
      },
    ],
    killedBy: {
      file: 'test/core/events/order.sql.test.ts',
      test: 'sequence-order-is-commit-order: a transaction that begins first but emits for a key second is delivered second',
    },
  },
  {
    number: 'M5',
    description: 'a message is deleted before it is sent',
    patches: [
      {
        file: 'src/core/events/relay/dispatcher.ts',
        original: 'const skipsAll = followsCrash',
        replacement:
          'const skipsAll = followsCrash; await deleteDelivered(database, edge, messages)',
      },
    ],
    killedBy: {
      file: 'test/core/events/relay.sql.test.ts',
      test: 'message-stays-until-acknowledged: a message stays in the outbox until its consumer acknowledges it',
    },
  },
  {
    number: 'M5',
    description: 'a message is acknowledged before its effect is committed',
    patches: [
      {
        file: 'src/core/events/consumer/subscription-slots.ts',
        original: 'return slots.track(ids, consume(route(delivery, first), group))',
        replacement: `void consume(route(delivery, first), group).catch(() => 0)
    return new Set(group.map(({ sent }) => sent))`,
      },
    ],
    killedBy: {
      file: 'test/conformance/broker.sql.test.ts',
      test: 'delivery-resolves-after-commit: a handler that throws is rolled back and its message is not acknowledged',
    },
  },
  {
    number: 'M6',
    description: 'a message that is waiting for a retry does not block its key',
    patches: [
      {
        file: 'src/core/events/outbox/waiting.ts',
        original: `then 'blocked'`,
        replacement: `then 'ready'`,
      },
    ],
    killedBy: {
      file: 'test/core/events/redelivery.pg.test.ts',
      test: 'a poison message blocks only its key, and is dead-lettered after its attempts',
    },
  },
  {
    number: 'M6',
    description: 'the fetch does not check whether a key has waiting events',
    patches: [
      {
        file: 'src/core/events/outbox/reader.ts',
        original: ' as "isBlocked"',
        replacement: ' and false as "isBlocked"',
      },
    ],
    killedBy: {
      file: 'test/core/events/order.sql.test.ts',
      test: 'fetch-also-reports-waiting-events: later events of a key do not overtake one that waits for a retry',
    },
  },
  {
    number: 'M6',
    description: 'events enter and leave the queue without locking their edge',
    patches: [
      {
        file: 'src/core/events/outbox/waiting.ts',
        original: 'count(pg_advisory_xact_lock${mode}(',
        replacement: 'count(greatest(',
      },
    ],
    killedBy: {
      file: 'test/core/events/waiting.pg.test.ts',
      test: 'is blocked behind an event that enters meanwhile',
    },
  },
  {
    number: 'M7',
    description: 'the relay reads the outbox only when it is notified',
    patches: [
      {
        file: 'src/core/events/relay/relay.ts',
        original: 'POLL_MS_MIN * (1 + random.float())',
        replacement: '2 ** 30 + random.float()',
      },
    ],
    killedBy: {
      file: 'test/core/events/relay.sql.test.ts',
      test: 'polling finds a message for which the relay was not woken',
    },
  },
  {
    number: 'M8',
    description: 'the claim is a `select`, then an `insert`, without the lock',
    patches: [
      {
        file: 'src/core/transaction/inbox.ts',
        original: 'isLocked: hasLocked(lock)',
        replacement: 'isLocked: true',
      },
    ],
    killedBy: {
      file: 'test/conformance/inbox-races.matrix.test.ts',
      test: 'a duplicate that outwaits the lock timeout is in progress',
    },
  },
  {
    number: 'M8',
    description: 'the claim of a batch of events is a `select`, then an `insert`',
    patches: [
      {
        file: 'src/core/transaction/inbox.ts',
        original: 'return new Set(rows.flatMap(',
        replacement: `const had = new Set(before.rows.map(({ id }) => id.replaceAll('-', '')))
  const absent = [...eventIds.keys()].filter((id) => !had.has(id)).map((id) => ({ id }))
  return new Set(absent.flatMap(`,
      },
      {
        file: 'src/core/transaction/inbox.ts',
        original: '  const { rows } = await tx.query<{ id: string }>(\n',
        replacement: `  const before = await tx.query<{ id: string }>(
    'select id from hf.inbox where id = any($1::uuid[])', [[...eventIds.keys()]])
  const { rows } = await tx.query<{ id: string }>(\n`,
      },
    ],
    killedBy: {
      file: 'test/core/events/batch-subscription.sql.test.ts',
      test: 'concurrent deliveries of one batch commit each event once',
    },
  },
  {
    number: 'M9',
    description: 'the stored response is read before the key is locked',
    patches: [
      {
        file: 'src/core/transaction/inbox.ts',
        original: `const [lock, found] = await tx.queryAll([
    lockKeyStatement(keyClaim),
    findRecordStatement(keyClaim),`,
        replacement: `const [found, lock] = await tx.queryAll([
    findRecordStatement(keyClaim),
    lockKeyStatement(keyClaim),`,
      },
    ],
    killedBy: {
      file: 'test/services/server/command-cost.pg.test.ts',
      test: 'a new command writes its inbox row once, with COMMIT, and its duplicate only reads it',
    },
  },
  {
    number: 'M10',
    description: 'the response is not stored',
    patches: [
      {
        file: 'src/core/transaction/idempotent-transaction.ts',
        original: 'insertRecordStatement(keyClaim, stored)',
        replacement: 'insertRecordStatement(keyClaim)',
      },
    ],
    killedBy: {
      file: 'src/services/server/execute.sql.test.ts',
      test: 'a repeated command takes effect once, and the replayed response is byte-identical',
    },
  },
  {
    number: 'M10',
    description: 'the response is stored after the commit',
    patches: [
      {
        file: 'src/core/transaction/idempotent-transaction.ts',
        original: 'tx.beforeCommit(insertRecordStatement(keyClaim, stored))',
        replacement: `{
          tx.beforeCommit(insertRecordStatement(keyClaim))
          const { text, params } = storeResponseStatement(keyClaim, stored)
          setTimeout(() => void runtime.database.query(text, params).catch(() => 0), 60_000).unref()
        }`,
      },
    ],
    killedBy: {
      file: 'test/conformance/inbox.matrix.test.ts',
      test: 'replays-are-byte-identical: the response is stored with the effect, even if the process crashes right after the commit',
    },
  },
  {
    number: 'M11',
    description: 'the input fingerprint is not checked',
    patches: [
      {
        file: 'src/core/transaction/stored-response.ts',
        original: '!hasSameInput(',
        replacement: 'false && !hasSameInput(',
      },
    ],
    killedBy: {
      file: 'src/services/server/execute.sql.test.ts',
      test: 'reusing a key with a different input is rejected with HF_IDEMPOTENCY_KEY_MISMATCH',
    },
  },
  {
    number: 'M11',
    description: 'the caller is not part of the scope',
    patches: [
      {
        file: 'src/services/server/idempotency-scope.ts',
        original: "if (command.idempotencyKey === 'from-caller')",
        replacement: 'if (false)',
      },
    ],
    killedBy: {
      file: 'src/services/server/execute.sql.test.ts',
      test: 'idempotency keys are scoped to the caller',
    },
  },
  {
    number: 'M12',
    description: 'an event older than the inbox retention is executed',
    patches: [
      {
        file: 'src/core/events/envelope/retention.ts',
        original: 'ageMs <= DELIVERABLE_MS',
        replacement: 'ageMs <= Infinity',
      },
    ],
    killedBy: {
      file: 'test/core/events/version.sql.test.ts',
      test: 'expired-messages-never-run: an event older than the inbox retention is rejected without running the handler',
    },
  },
  {
    number: 'M12',
    description: 'a canceled command is executed when it arrives',
    patches: [
      {
        file: 'src/core/transaction/idempotent-transaction.ts',
        original: 'if (record !== undefined) return',
        replacement: "if (record?.state === 'done') return",
      },
    ],
    killedBy: {
      file: 'test/conformance/inbox.matrix.test.ts',
      test: 'a command whose key was canceled before it arrived is never executed',
    },
  },
  {
    number: 'M12',
    description: 'a canceled event takes effect when it arrives',
    patches: [
      {
        file: 'src/core/transaction/inbox.ts',
        original: 'on conflict do nothing returning id`',
        replacement: `on conflict (id) do update set state = 'done' where inbox.state = 'cancelled' returning id\``,
      },
    ],
    killedBy: {
      file: 'test/core/events/batch-subscription.sql.test.ts',
      test: 'a batch leaves out events that were consumed, canceled or repeated',
    },
  },
  ...leaseMutants,
  ...replicaMutants,
  ...workflowMutants,
  ...moveMutants,
  ...tenancyMutants,
  ...authorizationMutants,
  ...scheduleMutants,
  ...reconciliationMutants,
  ...cutOverMutants,
  ...workQueueMutants,
  ...ownClientMutants,
  ...repairMutants,
]

function removeKeyLock(): Patch {
  return {
    file: 'src/core/events/outbox/writer.ts',
    original: `pendingEvent.key !== ''`,
    replacement: 'false',
  }
}
