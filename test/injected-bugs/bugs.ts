/**
 * The list of all injected bugs.
 */
import type { Bug } from './bug.ts'
import { edgeBugs } from './edge-bugs.ts'
import { exampleBugs } from './example-bugs.ts'
import { frameworkBugs } from './framework-bugs.ts'
import { jobBugs } from './job-bugs.ts'
import { programBugs } from './program-bugs.ts'
import { distributedBugs } from './distributed-bugs.ts'
import { workflowBugs } from './workflow-bugs.ts'
import { databaseBugs } from './database-bugs.ts'

export const bugs: readonly Bug[] = [
  ...exampleBugs,
  ...distributedBugs,
  ...frameworkBugs,
  ...edgeBugs,
  ...databaseBugs,
  ...programBugs,
  ...jobBugs,
  ...workflowBugs,
]
