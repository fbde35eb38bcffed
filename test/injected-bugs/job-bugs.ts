/**
 * Bugs in a job, and in the lease that protects it.
 */
import type { Bug } from './bug.ts'

const folder = 'test/injected-bugs/systems/imports'
const file = `${folder}/system.ts`

export const jobBugs: readonly Bug[] = [
  {
    name: 'checkpoint-after-commit',
    description: 'A job commits its writes, and saves its checkpoint in another transaction.',
    folder,
    patches: [
      {
        file,
        original: 'await saveCheckpoint(number + 1)',
        replacement:
          '}); await transaction(async (next) => { await next.saveCheckpoint(number + 1)',
      },
    ],
  },
  {
    name: 'write-before-completion',
    description: 'The last write of a job does not commit together with its completion.',
    folder,
    patches: [{ file, original: 'return complete(', replacement: 'return transaction(' }],
  },
  {
    name: 'job-without-fencing',
    description: 'An attempt can commit after another one has taken over its job.',
    folder,
    patches: [
      {
        file: 'src/core/jobs/lease.ts',
        original: "isLeasedSql('$4',",
        replacement: "isLeasedSql('job.owner is not false and $4::text is not null',",
      },
    ],
  },
]
