/**
 * Changes generated programs so that more of their effects end without a response, and varies how the code reacts.
 * The choices have their own random stream, so they do not affect the statements that a seed generates.
 */
import * as fc from 'fast-check'
import {
  type Behavior,
  type Effect,
  indexTree,
  type Program,
  type Run,
  type Statement,
} from './program.ts'

const sometimes = <T>(count: number, ...values: T[]) =>
  fc.oneof(
    { weight: count - 1, arbitrary: fc.constant(undefined) },
    { weight: 1, arbitrary: fc.constantFrom(...values) },
  )

const SCRIPTS: Behavior[][] = [
  ['lost', 'lost', 'lost'],
  ['lost', 'error', 'error'],
  ['lost', 'unauthorized'],
  ['hang', 'unauthorized'],
  ['lost', 'forbidden'],
  ['lost', 'throttled'],
  ['error', 'throttled'],
  ['error', 'decline'],
  ['error', 'abort'],
  ['unauthorized'],
]

const UNDO_SCRIPTS: Behavior[][] = [
  ['lost', 'throttled'],
  ['lost', 'unauthorized'],
]

const variation = fc.record({
  /** Makes the effect a fee, which nothing can undo. */
  feeVia: sometimes<Effect['via']>(
    6,
    'step',
    'step',
    'step',
    'single attempt',
    'job',
    'refunding job',
    'single job',
  ),
  /** Takes precedence for an effect that races against a sleep. */
  racingVia: sometimes<Effect['via']>(3, 'single job', 'single attempt'),
  feeScript: sometimes(2, ...SCRIPTS),
  script: sometimes(12, ...SCRIPTS),
  undoScript: sometimes(12, ...UNDO_SCRIPTS),
  isKept: sometimes(4, true),
  isFinal: sometimes(2, true),
  failsOnError: sometimes(8, true),
})

const listStatements = (run: Run): Statement[] => [...indexTree('', run).statements.values()]

/** Returns the statements that race against a sleep, including those of children. */
function listRacing(run: Run): Statement[] {
  return listStatements(run).flatMap((each) =>
    each.kind === 'race' && each.branches.some(([first]) => first?.kind === 'sleep')
      ? listStatements({ ...run, cycles: each.branches })
      : [],
  )
}

/** Changes the programs in place. */
export async function loseResponses(programs: readonly Program[], seed: number): Promise<void> {
  // The first effect stays as it is, because it shows whether the run has gone back.
  const effects = programs.flatMap(({ run, isJob, actions }) =>
    listStatements(run)
      .filter((each) => each.kind === 'effect')
      .slice(isJob ? 0 : 1)
      .map((effect) => ({
        effect,
        // An action that races against a payout needs that payout.
        isFixed:
          isJob || (effect.role === 'payout' && actions.some(({ clock }) => clock === 'payout')),
      })),
  )
  const racing = new Set(programs.flatMap(({ run }) => listRacing(run)))
  const variations = await fc.sample(fc.noBias(variation), { seed: -seed, numRuns: effects.length })
  for (const [index, { effect, isFixed }] of effects.entries()) {
    const { feeVia, racingVia, feeScript, script, undoScript, ...reactions } =
      variations[index] ?? {}
    const via = (racing.has(effect) ? racingVia : undefined) ?? feeVia
    if (via !== undefined && !isFixed) Object.assign(effect, { role: 'fee', via })

    Object.assign(effect, reactions, {
      script: (effect.role === 'fee' ? feeScript : script) ?? effect.script,
      undoScript: undoScript ?? effect.undoScript,
    })
  }
}
