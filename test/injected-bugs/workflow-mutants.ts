/**
 * Common mistakes in workflow engines, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

/** A change to a file of the workflow engine. */
export function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/core/workflows/${file}`, original, replacement }
}

const RACES = 'test/core/workflows/races.pg.test.ts'
const PLANNER = 'test/core/workflows/planner.slow.test.ts'

/** The workflow mutants, in the order of `docs/design/mutants.md`. */
export const workflowMutants: readonly Mutant[] = [
  {
    number: 'M24',
    description: 'a run is saved without checking the claim',
    patches: [
      patch(
        'store.ts',
        "job.owner = ${given('owner')}\n    and not job.is_canceled\n    and (",
        "${given('owner')} is not null and (true or ",
      ),
    ],
    killedBy: {
      file: RACES,
      test: 'saves-are-fenced: a stale worker cannot commit a transaction after the run was compensated',
    },
  },
  {
    number: 'M25',
    description: 'a run is suspended without checking for new events',
    patches: [patch('store.ts', "`job.wakes <> ${given('seen_wakes')}`", "'false'")],
    killedBy: {
      file: RACES,
      test: 'saves-notice-wakeups: an event that arrives while the run is being suspended wakes it',
    },
  },
  {
    number: 'M26',
    description: 'steps are compensated in the order in which they ran',
    patches: [
      patch('planner.ts', 'other.position - one.position', 'one.position - other.position'),
    ],
    killedBy: {
      file: PLANNER,
      test: 'effects-are-compensated-in-reverse: steps are compensated in reverse order',
    },
  },
  {
    number: 'M26',
    description: 'a crash forgets which steps were compensated',
    patches: [
      patch(
        'outcomes.ts',
        '} = lastClaim ?? {}',
        `} = lastClaim ?? {}
  for (const each of journal.entries) journal.set(each, { undo: undefined })`,
      ),
    ],
    killedBy: {
      file: PLANNER,
      test: 'effects-are-compensated-in-reverse: a crash during compensation repeats only the interrupted compensation',
    },
  },
  {
    number: 'M26',
    description: 'a call with an unknown outcome is not compensated',
    patches: [patch('outcomes.ts', 'else if (mayHaveEffect &&', 'else if (false &&')],
    killedBy: {
      file: PLANNER,
      test: 'effects-are-compensated-in-reverse: a call with an unknown outcome is compensated',
    },
  },
  {
    number: 'M27',
    description: 'a step is identified by its position',
    patches: [
      patch(
        'replay.ts',
        'const entry = this.#unreached.get(name)',
        'name = [...this.#unreached.keys()][0] ?? name; const entry = this.#unreached.get(name)',
      ),
    ],
    killedBy: {
      file: 'test/core/workflows/deploy-changes.test.ts',
      test: 'a release that swaps steps behind a run sends nothing for it',
    },
  },
  {
    number: 'M28',
    description: "a workflow's timers use the worker's clock",
    patches: [
      patch(
        'run.ts',
        'const now = this.#now()',
        'const now = ((ms) => ({ earliestMs: ms, latestMs: ms }))(this.#options.runtime.world.clock.wallMs())',
      ),
    ],
    killedBy: {
      file: RACES,
      test: "timers follow the database's clock, even if the worker's is a day off",
    },
  },
]
