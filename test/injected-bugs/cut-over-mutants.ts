/**
 * Mistakes in the cut-over and clean-up of moves, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/extensions/sharding/moves/${file}`, original, replacement }
}

const PENDING = 'test/extensions/sharding/moves/pending-work.system.test.ts'
const COUNTERS = 'test/extensions/sharding/moves/counters.system.test.ts'
const STREAMS = 'test/extensions/sharding/moves/streams.system.test.ts'

/** The mutants of the cut-over and clean-up of moves, in the order of `docs/design/mutants.md`. */
export const cutOverMutants: readonly Mutant[] = [
  {
    number: 'M80',
    description: 'a cut-over stops the timers of workflows',
    patches: [
      patch(
        'ownership-transfer.ts',
        "await setState(tx, move, 'sealed', epochs)",
        `await setState(tx, move, 'sealed', epochs)
  await tx.query("update hf.job set wake_at = 'infinity' where bucket = any($1::int[]) and run_id is not null and status = 'scheduled'", [move.buckets])`,
      ),
    ],
    killedBy: {
      file: PENDING,
      test: 'a run keeps its timer through a cut-over that fails and one that completes',
    },
  },
  {
    number: 'M81',
    description: 'held events return to the outbox in any order',
    patches: [patch('pending-events.ts', 'from held order by seq', 'from held')],
    killedBy: {
      file: PENDING,
      test: 'moved-events-keep-their-order: events keep their order even if an earlier one was updated last',
    },
  },
  {
    number: 'M82',
    description: "the target does not learn the source's fencing tokens",
    patches: [patch('steps.ts', 'await raiseAcceptedTokens(tx, tokens)', '')],
    killedBy: {
      file: COUNTERS,
      test: 'the target rejects a fencing token that the source would have rejected',
    },
  },
  {
    number: 'M83',
    description: 'a sequence that belongs to no column is not advanced',
    patches: [patch('sequences.ts', 'await readStandaloneSequences(tx)', '[]')],
    killedBy: {
      file: COUNTERS,
      test: 'a sequence that handlers call themselves does not repeat its numbers',
    },
  },
  {
    number: 'M84',
    description: 'a failed cut-over loses the keys that were bound during its pause',
    patches: [
      patch(
        'ownership-transfer.ts',
        'await addBindings(tx, await readHeldBindings(tx, move.buckets))',
        '',
      ),
    ],
    killedBy: {
      file: 'test/extensions/sharding/moves/sealed-buckets.pg.test.ts',
      test: 'keys are bound during the pause of a move',
    },
  },
  {
    number: 'M85',
    description: 'the positions of inline projections are not moved',
    patches: [
      patch('pending-events.ts', 'hasStreams ? [] :', "hasStreams ? ['hf.projection_position'] :"),
    ],
    killedBy: { file: STREAMS, test: 'streams from before sharding get their bucket, and move' },
  },
  {
    number: 'M86',
    description: 'the target confirms without what projections wrote after the seal',
    patches: [
      patch(
        'steps.ts',
        "await source.changeIn('sealed', (tx) => this.#copier.onSeal(tx), until(deadline))",
        '',
      ),
    ],
    killedBy: {
      file: STREAMS,
      test: 'hand-over-waits-for-projections: the target waits for the rows that a projection writes after the seal',
    },
  },
  {
    number: 'M87',
    description: "a move deletes the seed rows of the target's own buckets",
    patches: [patch('delete-seed-rows.ts', ' and ${inBuckets(table, move.buckets)}', '')],
    killedBy: {
      file: 'test/extensions/sharding/moves/existing-service.system.test.ts',
      test: 'a move keeps the seed rows of a bucket that the target owns',
    },
  },
  {
    number: 'M88',
    description: 'the clean-up fires the triggers of the rows that it deletes',
    patches: [patch('delete-rows.ts', 'await skipTriggers(tx)', '')],
    killedBy: {
      file: 'test/extensions/sharding/moves/held.pg.test.ts',
      test: 'rows arrive byte for byte, and a revert brings them back',
    },
  },
  {
    number: 'M89',
    description: 'a repeated clean-up deletes a bucket that has returned',
    patches: [patch('delete-rows.ts', '[...moving, ...present]', 'moving')],
    killedBy: {
      file: 'test/extensions/sharding/moves/completeness.pg.test.ts',
      test: 'resuming a finished move deletes leftovers, but no bucket that has returned',
    },
  },
]
