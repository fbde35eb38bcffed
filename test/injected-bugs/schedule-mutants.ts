/**
 * Mistakes in schedules, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `packages/holdfast/src/features/schedules/${file}`, original, replacement }
}

const SCHEDULER = 'test/features/schedules/scheduler.test.ts'
const TRANSITIONS = 'packages/holdfast/src/features/schedules/transitions.test.ts'
const SIMULATION = 'test/features/schedules/simulation.test.ts'

/** The mutants of schedules, in the order of `docs/design/mutants.md`. */
export const scheduleMutants: readonly Mutant[] = [
  {
    number: 'M60',
    description: 'a run continues although it has lost its claim',
    patches: [
      patch(
        'attempt.ts',
        'if (!(await saveIfClaimed(tx, completed, state.claim))) return false',
        'await saveIfClaimed(tx, completed, state.claim)',
      ),
    ],
    killedBy: {
      file: SCHEDULER,
      test: 'R2: an instance that pauses past its claim commits nothing',
    },
  },
  {
    number: 'M61',
    description: 'a failure is recorded without checking the claim',
    patches: [patch('store.ts', 'and claim = $14', 'and (claim = $14 or $7::text is not null)')],
    killedBy: {
      file: SCHEDULER,
      test: 'R2: an attempt that fails after it has lost its claim does not bring its slot back',
    },
  },
  {
    number: 'M62',
    description: 'each attempt at a slot uses new idempotency keys',
    patches: [patch('attempt.ts', 'id: formatTimestamp(state.slotMs)', 'id: state.claim')],
    killedBy: {
      file: SIMULATION,
      test: 'each slot commits once, in order, with its call and its event, under all faults',
    },
  },
  {
    number: 'M63',
    description: 'two schedules share the idempotency keys of a slot',
    patches: [
      patch(
        'attempt.ts',
        'scheduleOperation(serviceContext.service.name, declared.name)',
        'serviceContext.service.name',
      ),
    ],
    killedBy: {
      file: SIMULATION,
      test: 'two schedules that make the same call in the same slot each take effect',
    },
  },
  {
    number: 'M64',
    description: 'a run that a shutdown interrupts uses up its slot',
    patches: [
      patch(
        'attempt.ts',
        'releaseClaim({ serviceContext, state }',
        'releaseClaim({ serviceContext, declared, state }',
      ),
      patch(
        'attempt.ts',
        '{ ...state, claim: null, nextMs: state.slotMs }',
        'completeAttempt(declared, state)',
      ),
    ],
    killedBy: { file: SCHEDULER, test: 'shutdown rolls back a long run and releases its claim' },
  },
  {
    number: 'M65',
    description: 'a changed time zone never takes effect',
    patches: [patch('transitions.ts', ' && declared.timeZone === state.timeZone', '')],
    killedBy: {
      file: TRANSITIONS,
      test: 'R4: a changed time zone is a changed expression',
    },
  },
  {
    number: 'M66',
    description: 'an expression is replaced during a run',
    patches: [patch('transitions.ts', ' && !isRunning(state, nowMs)', '')],
    killedBy: {
      file: TRANSITIONS,
      test: 'R4: an expression is replaced only after an unconfirmed challenge, and not during a run',
    },
  },
  {
    number: 'M67',
    description: 'an idle instance does not answer a challenge',
    patches: [patch('store.ts', ' or challenged_at is not null', '')],
    killedBy: { file: SCHEDULER, test: 'R4: a challenge is due work for an idle instance' },
  },
  {
    number: 'M68',
    description: 'a requested run takes over the run that is in progress',
    patches: [patch('operations.ts', 'isRunning(state, nowMs) ? undefined : ', '')],
    killedBy: { file: SCHEDULER, test: 'a request during a run changes nothing' },
  },
  {
    number: 'M69',
    description: 'a successful run does not reset the count of crashes',
    patches: [
      patch(
        'transitions.ts',
        'lastSlotMs: state.slotMs, lastError: null, challengedMs: null, crashes: 0',
        'lastSlotMs: state.slotMs, lastError: null, challengedMs: null',
      ),
    ],
    killedBy: {
      file: SCHEDULER,
      test: 'R5: a schedule is parked and reported after its fourth crash, until an operator runs it',
    },
  },
]
