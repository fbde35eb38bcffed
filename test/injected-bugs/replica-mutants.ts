/**
 * Two common mistakes in position tokens, each with the test that detects it.
 */
const FOLDER = 'src/extensions/replicas'

const SEND = 'const results = await runTogether(connection, statements, completed)'
const RECORD =
  "if (statements.at(-1)?.text === 'commit') await recordPosition(connection, recording)"

/** The variants of the mutant M18. */
export const replicaMutants = [
  {
    number: 'M18',
    description: 'the position is read inside the transaction',
    patches: [
      {
        file: `${FOLDER}/commit-positions.ts`,
        original: `${SEND}\n      ${RECORD}`,
        replacement: `${RECORD}\n      ${SEND}`,
      },
    ],
    killedBy: {
      file: 'test/failures/stale-read.pg.test.ts',
      test: 'a replica that has everything but the commit record does not serve the writer',
    },
  },
  {
    number: 'M18',
    description: 'positions are compared without their timelines',
    patches: [
      {
        file: 'src/calls/positions/token.ts',
        original: ' && one.timeline === other.timeline',
        replacement: '',
      },
    ],
    killedBy: {
      file: `${FOLDER}/positions.test.ts`,
      test: 'lsns-compare-within-one-timeline: a position does not include one of another timeline or cluster, whatever their LSNs',
    },
  },
]
