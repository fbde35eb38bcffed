/**
 * Mistakes in reconciliation, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/extensions/reconciliation/${file}`, original, replacement }
}

const RECONCILE = 'test/extensions/reconciliation/reconcile.pg.test.ts'
const RUN = 'test/extensions/reconciliation/run.sql.test.ts'

/** The mutants of reconciliation, in the order of `docs/design/mutants.md`. */
export const reconciliationMutants: readonly Mutant[] = [
  {
    number: 'M70',
    description: 'a repair that an operator retries keeps its idempotency key',
    patches: [patch('repair.ts', 'foundAt, retries])', 'foundAt])')],
    killedBy: {
      file: RECONCILE,
      test: 'distinct-repairs-have-distinct-keys: the same damage is repaired again, but a refused or ineffective repair only on request',
    },
  },
  {
    number: 'M71',
    description: 'a repair is called without its principal',
    patches: [patch('repair.ts', '{ idempotencyKey, principal }', '{ idempotencyKey }')],
    killedBy: { file: RUN, test: 'a repair is called for its declared principal' },
  },
  {
    number: 'M72',
    description: 'a dry run that fails is repeated with repairs',
    patches: [patch('run.ts', 'request.dryRun === true ? request : null', 'null')],
    killedBy: { file: RUN, test: 'a requested dry run that fails is repeated as a dry run' },
  },
  {
    number: 'M73',
    description: 'the comparison that follows a dry run calls repairs',
    patches: [patch('judge.ts', 'dryRun: request?.dryRun, ', '')],
    killedBy: {
      file: RECONCILE,
      test: 'the comparison that confirms the differences of a requested dry run is a dry run too',
    },
  },
  {
    number: 'M74',
    description: 'a replaced leader stores its result',
    patches: [patch('store.ts', 'fenceStatement(lease),', '')],
    killedBy: { file: RUN, test: 'a leader that has lost its lease stores no result' },
  },
  {
    number: 'M75',
    description: 'a request that arrives during a comparison is lost',
    patches: [
      patch(
        'store.ts',
        'nullif(old.request, $7::text::jsonb)',
        'case when $7::text is null then old.request end',
      ),
    ],
    killedBy: { file: RUN, test: 'a request that arrives during a comparison causes another one' },
  },
  {
    number: 'M76',
    description: 'a comparison deletes the differences of other reconciliations',
    patches: [
      patch(
        'store.ts',
        'delete from hf.difference where reconciliation = $1',
        'delete from hf.difference where $1::text is not null',
      ),
    ],
    killedBy: { file: RUN, test: 'two reconciliations keep their own differences' },
  },
  {
    number: 'M77',
    description: 'a copy that keeps changing counts as drift',
    patches: [
      patch('judge.ts', '[old.expected, old.actual], [expected, actual]', 'old.expected, expected'),
    ],
    killedBy: {
      file: RUN,
      test: 'drift-outlasts-the-grace-period: a change on either side restarts the grace period',
    },
  },
  {
    number: 'M78',
    description: 'a page ends between two rows with the same key',
    patches: [patch('select-records.ts', 'rows with ties`', 'rows only`')],
    killedBy: {
      file: RUN,
      test: 'pages-leave-no-gaps: no page ends between two rows with the same key',
    },
  },
  {
    number: 'M79',
    description: 'the records of a fallback are compared',
    patches: [patch('calls.ts', 'if (!outcome.degraded) return', 'return')],
    killedBy: {
      file: 'test/dev/sim/reconciliation.slow.test.ts',
      test: 'degraded-response-fails-comparison: the fallback of a listing is not taken for its records',
    },
  },
]
