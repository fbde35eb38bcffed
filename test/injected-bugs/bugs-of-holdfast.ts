/**
 * Holdfast itself, made wrong: each is a mistake that somebody made in an outbox, an inbox or a client.
 */
import type { Bug, Change } from './bug.ts'

const TILL = 'test/injected-bugs/systems/till'

function holdfast(name: string, what: string, ...changes: readonly Change[]): Bug {
  return { name, what, folder: TILL, changes }
}

/** M… is the mutant's number in the design of the state. */
export const bugsOfHoldfast: readonly Bug[] = [
  holdfast(
    'dual-write',
    'The events are written in a second transaction, after the first has committed.',
    {
      file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
      right: 'if (flushed?.statement !== undefined) tx.beforeCommit(flushed.statement)',
      wrong: '',
    },
    {
      file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
      right: 'done.flushed?.committed()',
      wrong: `const { text, params } = done.flushed?.statement ?? {}
  if (text !== undefined) await serviceContext.database.query(text, params)
  done.flushed?.committed()`,
    },
  ),
  holdfast(
    'delete-before-send',
    'M5: the relay takes messages off its list before it sends them.',
    {
      file: 'packages/holdfast/src/messaging/relay/dispatcher.ts',
      right: 'const readAtMs = clock.monotonicMs()',
      wrong: `const readAtMs = clock.monotonicMs()
    await remove(this.#serviceContext.database, this.#edge.name, batch)`,
    },
  ),
  holdfast('ack-before-commit', 'M5: the consumer acknowledges an event before it has committed.', {
    file: 'packages/holdfast/src/messaging/consumer/consumer.ts',
    right: 'const count = await consumed(reception, group)',
    wrong: 'const count = 0; void consumed(reception, group).catch(() => 0)',
  }),
  holdfast(
    'failed-key-goes-on',
    'M6: a message that failed does not hold up the rest of its key.',
    {
      file: 'packages/holdfast/src/outbox/reader.ts',
      right: `and last_error is not null and key <> ''`,
      wrong: 'and false',
    },
  ),
  holdfast('wake-is-the-only-signal', 'M7: the relay looks only when it is woken.', {
    file: 'packages/holdfast/src/messaging/relay/relay.ts',
    right: 'await this.#alarm.wait(timers, POLL_MS_MIN * (1 + random.float()))',
    wrong: 'await this.#alarm.wait(timers, 2 ** 30 + random.float())',
  }),
  holdfast(
    'reply-not-kept',
    'M10: the answer is not kept, so a repeated command gets an empty one.',
    {
      file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
      right: 'tx.beforeCommit(keptReply(wanted, { status, reply }))',
      wrong: 'void keptReply',
    },
  ),
  holdfast(
    'any-input-under-a-key',
    'M11: a key is not compared with the input that it came with.',
    {
      file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
      right: 'if (!isOneInput(found.fingerprint, wanted.fingerprint)) {',
      wrong: 'if (false && !isOneInput(found.fingerprint, wanted.fingerprint)) {',
    },
  ),
  holdfast('refusal-keeps-its-writes', 'What a handler wrote before it refused is committed.', {
    file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
    right: 'return { keep: !effect.isRefused, value: effect }',
    wrong: 'return { keep: true, value: effect }',
  }),
  holdfast('consumer-without-inbox', 'The consumer does not remember which events it has had.', {
    file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
    right: 'const claimed = await claiming(() => claimAll(tx, scope, ids), scope)',
    wrong: 'const claimed = new Set(ids); void claimAll; void scope',
  }),
  holdfast('command-without-inbox', 'The callee does not remember which keys it has had.', {
    file: 'packages/holdfast/src/rpc/server/execute.ts',
    right: 'if (key === undefined) return undefined',
    wrong: 'if (key !== undefined || caller === input) return undefined',
  }),
  holdfast(
    'claim-commits-first',
    'The key is claimed by a transaction of its own, before the effect.',
    {
      file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
      right: 'await claiming(() => claim(tx, wanted), wanted.id)',
      wrong: 'await claiming(() => claim(serviceContext.database, wanted), wanted.id)',
    },
  ),
  holdfast('dead-at-the-first-failure', 'A message is given up when it fails for the first time.', {
    file: 'packages/holdfast/src/model/limits.ts',
    right: 'export const DELIVERIES_MAX = 12',
    wrong: 'export const DELIVERIES_MAX = 1',
  }),
  holdfast(
    'commit-unknown-is-success',
    'M19: a commit without an answer is taken for one that was made.',
    {
      file: 'packages/holdfast/src/db/transaction.ts',
      right: 'throw isAnswered(error) ? this.#failed(error) : commitUnknown(error)',
      wrong: 'if (isAnswered(error)) throw this.#failed(error); void commitUnknown',
    },
  ),
  holdfast(
    'silence-is-an-acknowledgement',
    'A delivery that was not answered counts as delivered.',
    {
      file: 'packages/holdfast/src/messaging/broker/http-push.ts',
      right: 'throw timed.signal.aborted ? late() : error',
      wrong: 'if (!timed.signal.aborted) throw error; void late',
    },
  ),
]
