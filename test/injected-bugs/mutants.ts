/**
 * The twelve ways in which an outbox and an inbox are usually wrong, each with the test that catches it.
 *
 * Where two sessions are needed the test runs on PostgreSQL, which the simulation cannot take the place of.
 * What a hostile world can show is also hunted in one (`bugs-of-holdfast.ts`).
 */
import type { Change } from './bug.ts'

/** A wrong implementation. */
export interface Mutant {
  /** `M1`: its number in the design of the state; several may share one. */
  readonly number: string
  readonly what: string
  readonly changes: readonly Change[]
  readonly killedBy: { readonly file: string; readonly test: string }
}

/** All of them, in the order of `docs/mutants.md`. */
export const mutants: readonly Mutant[] = [
  {
    number: 'M1',
    what: 'the outbox is read with a cursor over `seq`',
    changes: [
      {
        file: 'packages/holdfast/src/outbox/reader.ts',
        right: 'const marks = parts.map((part) => markOf({ edge, part }))',
        wrong: 'const marks = parts.map((part) => String((cursors.get(edge + part) ?? 0n) + 1n))',
      },
      {
        file: 'packages/holdfast/src/outbox/reader.ts',
        right: '  if (dated) {',
        wrong: `  for (const { part, seq } of rows) if (seq !== null) cursors.set(edge + part, BigInt(seq))
  if (dated) {`,
      },
      {
        file: 'packages/holdfast/src/outbox/reader.ts',
        right: '/** Takes delivered messages out. Idempotent',
        wrong: `const cursors = new Map()

/** Takes delivered messages out. Idempotent`,
      },
    ],
    killedBy: {
      file: 'test/event/order.test.ts',
      test: 'a row that takes its sequence number early and commits late is delivered',
    },
  },
  {
    number: 'M2',
    what: 'in the order of transaction numbers, then of `seq`',
    changes: [
      {
        file: 'packages/holdfast/src/outbox/reader.ts',
        right: 'const COLUMNS = `seq, id,',
        wrong: 'const COLUMNS = `xmin::text::bigint as xid, seq, id,',
      },
      {
        file: 'packages/holdfast/src/outbox/reader.ts',
        right: 'order by either.seq limit $3',
        wrong: 'order by either.xid, either.seq limit $3',
      },
      {
        file: 'packages/holdfast/src/outbox/reader.ts',
        right: '  order by due.seq`',
        wrong: '  order by due.xid, due.seq`',
      },
      {
        file: 'packages/holdfast/src/outbox/reader.ts',
        right: '  order by next.seq`',
        wrong: '  order by next.xid, next.seq`',
      },
    ],
    killedBy: {
      file: 'test/event/order.test.ts',
      test: 'X2: a transaction that begins first but emits for a key second is delivered second',
    },
  },
  {
    number: 'M3',
    what: 'every relay works on every partition',
    changes: [
      {
        file: 'packages/holdfast/src/messaging/relay/partition-leases.ts',
        right: 'return lease === undefined || lease.deadline.hasPassed() ? undefined : lease.token',
        wrong: 'return lease?.token ?? 1n',
      },
    ],
    killedBy: {
      file: 'test/event/order.test.ts',
      test: 'with two relays, each partition is sent in order by one relay at a time',
    },
  },
  {
    number: 'M4',
    what: 'no lock of the key at emit',
    changes: [unlocked()],
    killedBy: {
      file: 'test/event/outbox.test.ts',
      test: 'X2: the second transaction to emit for a key commits second',
    },
  },
  {
    number: 'M4',
    what: 'no lock where one event goes to one subscriber',
    changes: [
      {
        file: 'packages/holdfast/src/outbox/writer.ts',
        right: '  return slot === undefined\n',
        wrong: '  return slot !== null\n',
      },
    ],
    killedBy: {
      file: 'test/event/outbox.test.ts',
      test: 'X2: the second transaction to emit for a key commits second when there is one subscriber',
    },
  },
  {
    number: 'M4',
    what: 'the sequence hands out numbers in blocks of fifty',
    changes: [
      {
        file: 'packages/holdfast/src/db/schema.ts',
        right: 'create sequence hf.seq cache 1;',
        wrong: 'create sequence hf.seq cache 50;',
      },
    ],
    killedBy: {
      file: 'test/event/order.test.ts',
      test: 'X2: a transaction that begins first but emits for a key second is delivered second',
    },
  },
  {
    number: 'M5',
    what: 'a message is deleted before it is sent',
    changes: [
      {
        file: 'packages/holdfast/src/messaging/relay/dispatcher.ts',
        right: 'const readAtMs = clock.monotonicMs()',
        wrong: `const readAtMs = clock.monotonicMs()
    await remove(this.#serviceContext.database, this.#edge.name, batch)`,
      },
    ],
    killedBy: {
      file: 'test/event/relay.test.ts',
      test: 'Y1: a message stays in the outbox until its consumer acknowledges it',
    },
  },
  {
    number: 'M5',
    what: 'it is acknowledged before the effect is committed',
    changes: [
      {
        file: 'packages/holdfast/src/messaging/consumer/consumer.ts',
        right: 'const count = await consumed(reception, group)',
        wrong: 'const count = 0; void consumed(reception, group).catch(() => 0)',
      },
    ],
    killedBy: {
      file: 'test/conformance/broker.test.ts',
      test: 'R1: a handler that throws is rolled back and its message is not acknowledged',
    },
  },
  {
    number: 'M6',
    what: 'a message that waits for its retry does not hold up its key',
    changes: [
      {
        file: 'packages/holdfast/src/outbox/reader.ts',
        right: `and last_error is not null and key <> ''`,
        wrong: 'and false',
      },
    ],
    killedBy: {
      file: 'test/event/redelivery.test.ts',
      test: 'a poison message blocks only its key, and is dead-lettered after twelve attempts',
    },
  },
  {
    number: 'M7',
    what: 'the relay only looks when it is woken',
    changes: [
      {
        file: 'packages/holdfast/src/messaging/relay/relay.ts',
        right: 'await this.#alarm.wait(timers, POLL_MS_MIN * (1 + random.float()))',
        wrong: 'await this.#alarm.wait(timers, 2 ** 30 + random.float())',
      },
    ],
    killedBy: {
      file: 'test/event/relay.test.ts',
      test: 'polling finds a message for which the relay was not woken',
    },
  },
  {
    number: 'M8',
    what: 'the claim is a `select`, then an `insert`',
    changes: [
      {
        file: 'packages/holdfast/src/execution/inbox.ts',
        right: '  return rowCount === 1\n',
        wrong: '  return rowCount === 1 || before.rows.length === 0\n',
      },
      {
        file: 'packages/holdfast/src/execution/inbox.ts',
        right: '  const { rowCount } = await tx.query(\n',
        wrong: `  const before = await tx.query('select 1 from hf.inbox where scope = $1 and id = $2', [scope, id])
  const { rowCount } = await tx.query(\n`,
      },
    ],
    killedBy: {
      file: 'packages/holdfast/src/rpc/server/execute.test.ts',
      test: 'a duplicate that comes while the first works waits for it, and gets its bytes',
    },
  },
  {
    number: 'M8',
    what: 'the same for a batch of events',
    changes: [
      {
        file: 'packages/holdfast/src/execution/inbox.ts',
        right: '  return new Set(rows.map(({ id }) => id))\n',
        wrong: `  const had = new Set(before.rows.map(({ id }) => id))
  return new Set(ids.filter((id) => !had.has(id) || rows.length < 0))\n`,
      },
      {
        file: 'packages/holdfast/src/execution/inbox.ts',
        right: '  const { rows } = await tx.query<{ id: string }>(\n',
        wrong: `  const before = await tx.query<{ id: string }>(
    'select id from hf.inbox where scope = $1 and id = any($2::text[])', [scope, ids])
  const { rows } = await tx.query<{ id: string }>(\n`,
      },
    ],
    killedBy: {
      file: 'test/event/batch-subscription.test.ts',
      test: 'concurrent deliveries of one batch commit each event once',
    },
  },
  {
    number: 'M9',
    what: 'the claim and the prior reply are one statement',
    changes: [
      {
        file: 'packages/holdfast/src/execution/inbox.ts',
        right: `const { rowCount } = await tx.query(
    'insert into hf.inbox (scope, id, fingerprint) values ($1, $2, $3) on conflict do nothing',`,
        wrong: `const { rows } = await tx.query<{ n: number }>(
    \`with won as (insert into hf.inbox (scope, id, fingerprint) values ($1, $2, $3)
       on conflict do nothing returning 1 as n)
     select n from won union all select 2 from hf.inbox where scope = $1 and id = $2\`,`,
      },
      {
        file: 'packages/holdfast/src/execution/inbox.ts',
        right: '  return rowCount === 1\n',
        // No row at all: the snapshot is older than the winner, who looks as if he did not exist.
        wrong: '  return rows[0]?.n !== 2\n',
      },
    ],
    killedBy: {
      file: 'packages/holdfast/src/rpc/server/execute.test.ts',
      test: 'a duplicate that comes while the first works waits for it, and gets its bytes',
    },
  },
  {
    number: 'M10',
    what: 'the reply is not kept',
    changes: [
      {
        file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
        right: 'tx.beforeCommit(keptReply(wanted, { status, reply }))',
        wrong: 'void keptReply',
      },
    ],
    killedBy: {
      file: 'packages/holdfast/src/rpc/server/execute.test.ts',
      test: 'a repeated command has one effect, and its replay is the same to the byte',
    },
  },
  {
    number: 'M10',
    what: 'it is kept after the commit',
    changes: [
      {
        file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
        right: 'tx.beforeCommit(keptReply(wanted, { status, reply }))',
        wrong:
          'setTimeout(() => void serviceContext.database.query(keptReply(wanted, { status, reply }).text, keptReply(wanted, { status, reply }).params).catch(() => 0), 60_000).unref()',
      },
    ],
    killedBy: {
      file: 'test/conformance/inbox.test.ts',
      test: 'I3: the response is stored with the effect, even if the process crashes right after the commit',
    },
  },
  {
    number: 'M11',
    what: 'no fingerprint of the input',
    changes: [
      {
        file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
        right: 'if (!isOneInput(found.fingerprint, wanted.fingerprint)) {',
        wrong: 'if (false && !isOneInput(found.fingerprint, wanted.fingerprint)) {',
      },
    ],
    killedBy: {
      file: 'packages/holdfast/src/rpc/server/execute.test.ts',
      test: 'reusing a key with a different input is rejected with HF_IDEMPOTENCY_KEY_MISMATCH',
    },
  },
  {
    number: 'M11',
    what: 'the caller is not part of the scope',
    changes: [
      {
        file: 'packages/holdfast/src/rpc/server/execute.ts',
        right: '${operation.name}${owner}`',
        wrong: '${operation.name}`; void owner',
      },
    ],
    killedBy: {
      file: 'packages/holdfast/src/rpc/server/execute.test.ts',
      test: 'idempotency keys are scoped to the caller',
    },
  },
  {
    number: 'M12',
    what: 'an event beyond the window is executed',
    changes: [
      {
        file: 'packages/holdfast/src/messaging/envelope/retention.ts',
        right: 'if (ageMs <= INBOX_MS - DRIFT_MS) return',
        wrong: 'if (ageMs <= Infinity) return',
      },
    ],
    killedBy: {
      file: 'test/event/version.test.ts',
      test: 'G1: an event older than the inbox retention is rejected without running the handler',
    },
  },
  {
    number: 'M12',
    what: 'a cancelled command is executed when it comes',
    changes: [
      {
        file: 'packages/holdfast/src/execution/inbox.ts',
        right: `'insert into hf.inbox (scope, id, fingerprint) values ($1, $2, $3) on conflict do nothing',`,
        wrong: `\`insert into hf.inbox (scope, id, fingerprint) values ($1, $2, $3)
      on conflict (scope, id) do update set state = 'done' where inbox.state = 'cancelled'\`,`,
      },
    ],
    killedBy: {
      file: 'test/conformance/inbox.test.ts',
      test: 'a command whose key was canceled before it arrived is never executed',
    },
  },
  {
    number: 'M12',
    what: 'an undone event has its effect when it comes',
    changes: [
      {
        file: 'packages/holdfast/src/execution/inbox.ts',
        right: 'on conflict do nothing returning id`',
        wrong: `on conflict (scope, id) do update set state = 'done' where inbox.state = 'cancelled' returning id\``,
      },
    ],
    killedBy: {
      file: 'test/event/batch-subscription.test.ts',
      test: 'a batch leaves out events that were consumed, canceled or repeated',
    },
  },
]

function unlocked(): Change {
  return {
    file: 'packages/holdfast/src/outbox/writer.ts',
    right: `outgoing.filter(({ emission }) => emission.key !== '')`,
    wrong: 'outgoing.filter(() => false)',
  }
}
