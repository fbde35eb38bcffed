/**
 * Mistakes in the rule for repairs, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

const REPAIRS = 'test/core/operate/repairs/repairs.pg.test.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/core/${file}`, original, replacement }
}

/** The mutants of repairs, in the order of `docs/design/mutants.md`. */
export const repairMutants: readonly Mutant[] = [
  {
    number: 'M106',
    description: 'a job does not record that its `onFailed` has committed',
    patches: [patch('jobs/attempt.ts', "['fail', onFailed !== undefined]", "['fail', false]")],
    killedBy: {
      file: 'test/core/operate/repairs/retry.pg.test.ts',
      test: 'a job whose onFailed has committed runs again only if that risk is named',
    },
  },
  {
    number: 'M107',
    description: 'a run is compensated while a step has an unknown outcome',
    patches: [patch('workflows/planner.ts', 'if (active.some(awaitsOperator))', 'if (false)')],
    killedBy: {
      file: REPAIRS,
      test: 'undoes nothing while the only attempt of a step has no outcome',
    },
  },
  {
    number: 'M108',
    description: 'a later step is undone before the children that are still at work',
    patches: [patch('workflows/planner.ts', 'Number(isStoppingChildren(entry))', 'Number(false)')],
    killedBy: {
      file: REPAIRS,
      test: 'undoes nothing while the only attempt of a child job has no outcome',
    },
  },
  {
    number: 'M109',
    description: 'a kept step may have used a result that a repair replaces',
    patches: [patch('operate/repairs/repair.ts', 'if (user !== undefined &&', 'if (false &&')],
    killedBy: {
      file: 'test/core/operate/repairs/retry.pg.test.ts',
      test: 'a run that has used the result of an undone step needs that step to be repeated',
    },
  },
]
