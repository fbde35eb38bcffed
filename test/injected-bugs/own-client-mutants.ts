/**
 * Mistakes in the guards of the application's own transaction, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/core/db/sql-clients/${file}`, original, replacement }
}

/** The mutants of the option `db`, in the order of `docs/design/mutants.md`. */
export const ownClientMutants: readonly Mutant[] = [
  {
    number: 'M102',
    description: "the library's report of a commit is believed",
    patches: [patch('client-transaction.ts', 'database.isServer === true &&', 'false &&')],
    killedBy: {
      file: 'test/conformance/routes/rules.pg.test.ts',
      test: 'an order is acknowledged only if it is stored, wherever the error falls',
    },
  },
  {
    number: 'M103',
    description: 'a function of `db` may join an enclosing transaction',
    patches: [patch('open-transaction.ts', '!open.gate.hasEnded', 'false')],
    killedBy: {
      file: 'test/conformance/own-clients/function.pg.test.ts',
      test: 'function-calls-the-callback-once: nothing commits if the function joins an enclosing transaction',
    },
  },
  {
    number: 'M104',
    description: "Prisma's own timeout applies in a function of `db`",
    patches: [patch('libraries/prisma.ts', ': NO_TIMEOUT_MS,', ': options.timeout,')],
    killedBy: {
      file: 'test/conformance/own-clients/prisma.pg.test.ts',
      test: "prisma-timeout-interrupts-no-request: Prisma's timeout does not end a transaction of a function, not even its first",
    },
  },
  {
    number: 'M105',
    description: 'a client that lacks a member is accepted',
    patches: [patch('members.ts', 'if (missing !== undefined) throw', 'if (false) throw')],
    killedBy: {
      file: 'test/conformance/own-clients/members.pg.test.ts',
      test: 'is refused before the callback',
    },
  },
]
