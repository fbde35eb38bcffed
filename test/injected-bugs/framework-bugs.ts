/**
 * Bugs in Holdfast itself, modeled on common mistakes in outboxes, inboxes and clients.
 */
import type { Bug, Patch } from './bug.ts'

const TILL = 'test/injected-bugs/systems/till'

function frameworkBug(name: string, description: string, ...patches: readonly Patch[]): Bug {
  return { name, description, folder: TILL, patches }
}

/** A prefix such as `M5` is the number of the corresponding mutant. */
export const frameworkBugs: readonly Bug[] = [
  frameworkBug(
    'dual-write',
    'Events are written in a second transaction, after the first has committed.',
    {
      file: 'src/core/events/outbox/handler-outbox.ts',
      original: 'if (write.statement !== undefined) tx.beforeCommit(write.statement)',
      replacement: '',
    },
    {
      file: 'src/core/events/outbox/handler-outbox.ts',
      original: '\n  tx.afterCommit(() => write.afterCommit())',
      replacement: `
      tx.afterCommit(() => {
        const { text, params } = write.statement ?? {}
        if (text !== undefined)
          runtime.database.query(text, params).then(() => write.afterCommit(), () => {})
      })`,
    },
  ),
  frameworkBug(
    'delete-before-send',
    'M5: the relay deletes messages from the outbox before it sends them.',
    {
      file: 'src/core/events/relay/dispatcher.ts',
      original: 'const skipsAll = followsCrash',
      replacement: 'const skipsAll = followsCrash; await deleteDelivered(database, edge, messages)',
    },
  ),
  frameworkBug('ack-before-commit', 'M5: the consumer acknowledges an event before it commits.', {
    file: 'src/core/events/consumer/subscription-slots.ts',
    original: 'return slots.track(ids, consume(route(delivery, first), group))',
    replacement: `void consume(route(delivery, first), group).catch(() => 0)
    return new Set(group.map(({ sent }) => sent))`,
  }),
  frameworkBug(
    'failed-key-not-blocked',
    'M6: a failed message does not block later messages with the same ordering key.',
    {
      file: 'src/core/events/outbox/waiting.ts',
      original: `then 'blocked'`,
      replacement: `then 'ready'`,
    },
  ),
  frameworkBug('relay-never-polls', 'M7: the relay reads the outbox only when it is notified.', {
    file: 'src/core/events/relay/relay.ts',
    original: 'POLL_MS_MIN * (1 + random.float())',
    replacement: '2 ** 30 + random.float()',
  }),
  frameworkBug(
    'response-not-stored',
    'M10: the response is not stored, so a retried command gets an empty one.',
    {
      file: 'src/core/transaction/idempotent-transaction.ts',
      original: 'insertRecordStatement(keyClaim, stored)',
      replacement: 'insertRecordStatement(keyClaim)',
    },
  ),
  frameworkBug(
    'fingerprint-not-checked',
    'M11: an idempotency key can be reused with a different input.',
    {
      file: 'src/core/transaction/stored-response.ts',
      original: '!hasSameInput(',
      replacement: 'false && !hasSameInput(',
    },
  ),
  frameworkBug(
    'refusal-commits-writes',
    'The writes that a handler made before it refused are committed.',
    {
      file: 'src/core/transaction/idempotent-transaction.ts',
      original: 'if (!result.isRefused) {',
      replacement: 'if (true) {',
    },
  ),
  frameworkBug('consumer-without-inbox', 'The consumer does not deduplicate events.', {
    file: 'src/core/transaction/idempotent-transaction.ts',
    original: 'claimAll(tx, scope, ids)',
    replacement: 'Promise.resolve(new Set(ids))',
  }),
  frameworkBug('command-without-inbox', 'The server does not record idempotency keys.', {
    file: 'src/services/server/execute.ts',
    original: 'if (key === undefined || operation.kind',
    replacement: 'if (key === undefined || key !== undefined || operation.kind',
  }),
  frameworkBug(
    'claim-commits-first',
    'The idempotency key is claimed in a separate transaction, before the effect.',
    {
      file: 'src/core/transaction/idempotent-transaction.ts',
      original: 'whenKeyIsFree(runtime, keyClaim, options, attempt)',
      replacement: `database.transaction(options, (tx) => claimKey(tx, keyClaim)).then((isNew) =>
        isNew ? attempt(options.timeoutMs) : database.transaction(options, (tx) => replay(tx, keyClaim)))`,
    },
    {
      file: 'src/core/transaction/idempotent-transaction.ts',
      original: 'if (record !== undefined) return toStoredResponse(record, keyClaim)',
      replacement: '',
    },
    {
      file: 'src/core/transaction/idempotent-transaction.ts',
      original: 'insertRecordStatement(keyClaim, stored)',
      replacement: 'storeResponseStatement(keyClaim, stored)',
    },
  ),
  frameworkBug(
    'dead-letter-on-first-failure',
    'A message is dead-lettered after its first failure.',
    {
      file: 'src/core/events/delivery/edge-sender.ts',
      original: `if (kind === 'unknown') return { status: 'ready'`,
      replacement: `if (kind) return { status: 'parked'`,
    },
  ),
  frameworkBug(
    'unknown-commit-as-success',
    'M19: a commit that gets no response is treated as successful.',
    {
      file: 'src/core/db/transaction.ts',
      original: 'throw queue.clientError === undefined ? error : commitUnknownError(error)',
      replacement: 'if (queue.clientError === undefined) throw error',
    },
  ),
  frameworkBug('timeout-as-ack', 'A delivery that times out is treated as acknowledged.', {
    file: 'src/services/host/http-push.ts',
    original: 'throw timed.signal.aborted ? createTimeoutError() : error',
    replacement: 'if (!timed.signal.aborted) throw error',
  }),
]
