/**
 * Holdfast's arrows, each breaking one rule that the ledger of every simulation watches.
 */
import type { Bug, Change } from './bug.ts'

function arrow(name: string, what: string, system: string, ...changes: readonly Change[]): Bug {
  return { name, what, folder: `test/injected-bugs/systems/${system}`, changes }
}

export const bugsOfArrows: readonly Bug[] = [
  arrow('permit-leak', 'A call that fails does not give its slot back.', 'trip', {
    file: 'packages/holdfast/src/rpc/client/attempt-stages.ts',
    right: 'if (running === undefined) slots.leave(nowMs)?.wake()',
    wrong: `if (_ending !== undefined && 'error' in _ending) return
      if (running === undefined) slots.leave(nowMs)?.wake()`,
  }),
  arrow('whole-deadline', 'Each hop has the whole deadline of its edge, whoever waits.', 'trip', {
    file: 'packages/holdfast/src/rpc/client/call-stages.ts',
    right: 'untilMs: beganMs + Math.min(deadlineMs, givenMs)',
    wrong: 'untilMs: beganMs + deadlineMs',
  }),
  arrow('impatient-retry', 'A retry does not wait until Retry-After is over.', 'storm', {
    file: 'packages/holdfast/src/policy/attempts.ts',
    right: 'if (retryAfterMs <= 0) return',
    wrong: 'return',
  }),
  arrow(
    'inbox-after-the-fact',
    'A key is remembered by the transaction after the effect.',
    'trip',
    {
      file: 'packages/holdfast/src/execution/idempotent-transaction.ts',
      right: 'if (wanted !== undefined && !(await claiming(() => claim(tx, wanted), wanted.id))) {',
      wrong: 'if (wanted !== undefined && !(await claiming(async () => true, wanted.id))) {',
    },
  ),
]
