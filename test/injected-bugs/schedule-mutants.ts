/**
 * Mistakes in schedules, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/core/jobs/${file}`, original, replacement }
}

const SCHEDULER = 'test/core/jobs/schedules/scheduler.pg.test.ts'
const SLOTS = 'src/core/jobs/slots.test.ts'
const SIMULATION = 'test/core/jobs/schedules/simulation.slow.test.ts'

/** The mutants of schedules, in the order of `docs/design/mutants.md`. */
export const scheduleMutants: readonly Mutant[] = [
  {
    number: 'M60',
    description: 'a slot does not wait for the previous job',
    patches: [patch('slots.ts', '!(unfinished.isRetrying && mayReplace)', '!mayReplace')],
    killedBy: {
      file: SLOTS,
      test: 'a slot waits for the previous job, but replaces a failing one unless every slot must run',
    },
  },
  {
    number: 'M61',
    description: 'a failing slot silences its schedule',
    patches: [
      patch('stored-schedules.ts', "status = 'scheduled' and job.error is not null", 'false'),
    ],
    killedBy: {
      file: SIMULATION,
      test: 'a failing slot does not delay the next one until its retry',
    },
  },
  {
    number: 'M62',
    description: 'a backfill gives a slot new idempotency keys',
    patches: [patch('slot-target.ts', 'id, bucket, slotMs)', 'id, bucket, random.float())')],
    killedBy: { file: SCHEDULER, test: 'a backfill repeats the idempotency key of a slot' },
  },
  {
    number: 'M63',
    description: 'two schedules share the idempotency keys of a slot',
    patches: [
      patch('slot-target.ts', 'deriveKey(service, name,', 'deriveKey(service,'),
      patch('attempt.ts', 'job:${jobOperation(runtime.work.name, job)}', 'job'),
    ],
    killedBy: {
      file: SIMULATION,
      test: 'two schedules that make the same call in the same slot each take effect',
    },
  },
  {
    number: 'M64',
    description: 'a paused schedule enqueues its slots',
    patches: [patch('scheduler.ts', 'stored.limits.pause', 'false')],
    killedBy: { file: SIMULATION, test: 'the slots of a pause count as missed' },
  },
  {
    number: 'M65',
    description: 'a changed time zone never takes effect',
    patches: [
      patch('declared-schedules.ts', '(given.cron, "timeZone")', '(given.cron, time_zone)'),
    ],
    killedBy: {
      file: SCHEDULER,
      test: 'one-schedule-expression-applies: the old expression and zone stay in effect until no instance confirms them',
    },
  },
  {
    number: 'M66',
    description: 'an expression is replaced although an instance still declares it',
    patches: [
      patch('declared-schedules.ts', 'if (Math.abs(ageMs) >= CONFIRM_AFTER_MS)', 'if (false)'),
    ],
    killedBy: {
      file: SCHEDULER,
      test: 'one-schedule-expression-applies: the old expression and zone stay in effect until no instance confirms them',
    },
  },
  {
    number: 'M67',
    description: 'an idle instance does not answer a challenge',
    patches: [patch('declared-schedules.ts', 'challenged_at is not null\n      or ', '')],
    killedBy: {
      file: SCHEDULER,
      test: 'one-schedule-expression-applies: the old expression and zone stay in effect until no instance confirms them',
    },
  },
  {
    number: 'M68',
    description: 'a replaced job is still retried',
    patches: [patch('schedule-store.ts', 'set ${CANCEL_SQL}', 'set priority = 0')],
    killedBy: {
      file: SCHEDULER,
      test: 'a slot that replaces a failing job keeps the time of the first failure',
    },
  },
  {
    number: 'M69',
    description: 'a replacement hides for how long a schedule has been failing',
    patches: [patch('schedule-store.ts', 'and replaces is not null', 'and false')],
    killedBy: {
      file: SCHEDULER,
      test: 'a slot that replaces a failing job keeps the time of the first failure',
    },
  },
]
