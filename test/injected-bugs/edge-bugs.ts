/**
 * Bugs in Holdfast's edges. Each violates an invariant that the simulator's built-in monitors check.
 */
import type { Bug, Patch } from './bug.ts'

function edgeBug(
  name: string,
  description: string,
  system: string,
  ...patches: readonly Patch[]
): Bug {
  return { name, description, folder: `test/injected-bugs/systems/${system}`, patches }
}

export const edgeBugs: readonly Bug[] = [
  edgeBug('permit-leak', 'A failed call does not release its concurrency slot.', 'trip', {
    file: 'src/calls/client/attempt-stages.ts',
    original: 'if (running === undefined) slots.leave(nowMs)?.wake()',
    replacement: `if (_result !== undefined && 'error' in _result) return
      if (running === undefined) slots.leave(nowMs)?.wake()`,
  }),
  edgeBug(
    'deadline-not-propagated',
    'Each call gets the full deadline of its edge, ignoring the remaining time of the caller.',
    'trip',
    {
      file: 'src/calls/client/call-stages.ts',
      original: 'untilMs: beganMs + Math.min(deadlineMs, availableMs)',
      replacement: 'untilMs: beganMs + deadlineMs',
    },
  ),
  edgeBug('retry-after-ignored', 'A retry does not wait for the Retry-After delay.', 'storm', {
    file: 'src/calls/policy/attempts.ts',
    original: 'if (retryAfterMs <= 0) return',
    replacement: 'return',
  }),
  edgeBug('key-not-claimed', 'A command runs without first claiming its idempotency key.', 'trip', {
    file: 'src/core/transaction/idempotent-transaction.ts',
    original: 'if (keyClaim === undefined) return runWithoutKey',
    replacement: 'if (true) return runWithoutKey',
  }),
]
