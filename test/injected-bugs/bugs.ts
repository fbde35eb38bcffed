/**
 * Every bug that is planted.
 */
import type { Bug } from './bug.ts'
import { bugsOfArrows } from './bugs-of-arrows.ts'
import { bugsOfExamples } from './bugs-of-examples.ts'
import { bugsOfHoldfast } from './bugs-of-holdfast.ts'
import { bugsOfPrograms } from './bugs-of-programs.ts'
import { bugsOfSystems } from './bugs-of-systems.ts'
import { bugsOfUsers } from './bugs-of-users.ts'

export const bugs: readonly Bug[] = [
  ...bugsOfExamples,
  ...bugsOfSystems,
  ...bugsOfHoldfast,
  ...bugsOfArrows,
  ...bugsOfUsers,
  ...bugsOfPrograms,
]
