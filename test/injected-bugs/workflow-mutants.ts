/**
 * Common mistakes in workflow engines, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `packages/holdfast/src/features/workflows/${file}`, original, replacement }
}

const RACES = 'test/features/workflows/races.test.ts'
const PLANNER = 'test/features/workflows/planner.test.ts'

/** The workflow mutants, in the order of `docs/design/mutants.md`. */
export const workflowMutants: readonly Mutant[] = [
  {
    number: 'M24',
    description: 'a workflow is saved without checking the claim',
    patches: [
      patch(
        'store.ts',
        'workflow.token = ${token} and workflow.owner is not distinct from ${owner}',
        '${token}::int is not null and ${owner}::text is not null',
      ),
    ],
    killedBy: {
      file: RACES,
      test: 'R2: a stale worker cannot commit a local step after the workflow was compensated',
    },
  },
  {
    number: 'M25',
    description: 'a workflow is suspended without checking for new events',
    patches: [
      patch('store.ts', 'and workflow.changes = ${changes}', 'and ${changes}::int is not null'),
    ],
    killedBy: {
      file: RACES,
      test: 'R3: an event that arrives while the workflow is being suspended wakes it',
    },
  },
  {
    number: 'M26',
    description: 'steps are compensated in the order in which they ran',
    patches: [patch('planner.ts', 'record)) next = record', 'record)) next ??= record')],
    killedBy: { file: PLANNER, test: 'P3: steps are compensated in reverse order' },
  },
  {
    number: 'M26',
    description: 'a crash forgets which steps were compensated',
    patches: [
      patch(
        'outcomes.ts',
        'export function recordInterruptions(draft: Draft): void {',
        `export function recordInterruptions(draft: Draft): void {
  for (const each of draft.progress.steps) if (each.status === 'compensated') each.status = 'done'`,
      ),
    ],
    killedBy: {
      file: PLANNER,
      test: 'P3: a crash during compensation repeats only the interrupted compensation',
    },
  },
  {
    number: 'M26',
    description: 'a call with an unknown outcome is not compensated',
    patches: [
      patch(
        'outcomes.ts',
        `outcome.kind === 'ok' || outcome.kind === 'unknown'`,
        `outcome.kind === 'ok'`,
      ),
    ],
    killedBy: { file: PLANNER, test: 'P3: a call with an unknown outcome is compensated' },
  },
  {
    number: 'M27',
    description: 'a step is identified by its position',
    patches: [
      patch(
        'planner.ts',
        'const path = step.name + scope.suffix',
        'const path = draft.progress.steps[steps.indexOf(step)]?.path ?? step.name + scope.suffix',
      ),
    ],
    killedBy: {
      file: PLANNER,
      test: 'P1: after steps are reordered, the remaining ones run in the new order',
    },
  },
  {
    number: 'M28',
    description: "a workflow's timers use the worker's clock",
    patches: [
      patch(
        'run.ts',
        'now: this.#now(),',
        'now: ((ms) => ({ earliestMs: ms, latestMs: ms }))(serviceContext.world.clock.wallMs()),',
      ),
    ],
    killedBy: {
      file: RACES,
      test: "R1: timers follow the database's clock, even if the worker's is a day off",
    },
  },
]
