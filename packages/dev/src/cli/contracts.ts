/**
 * Implements `holdfast contracts --diff REV`, which lists breaking contract changes and the
 * services that they affect.
 *
 * During a deployment, old callers run alongside new providers, so the command checks that
 * combination.
 *
 * Exit codes: 0 if no service is affected; 1 if a service is or may be affected; 2 if the command
 * line or a declaration is invalid.
 */
import { findBreakingChanges, renderBreakingChanges } from '../map/index.ts'
import { loadSystem, print, printJson } from 'holdfast/internal'
import { atRevision } from './project/revision.ts'

/**
 * Prints the breaking changes since a revision, and exits with 1 if any of them affects a service.
 */
export async function contracts(
  folder: string,
  { diff, json }: { readonly diff: string; readonly json?: boolean },
): Promise<void> {
  const after = await loadSystem(folder)
  const before = await atRevision(folder, diff, loadSystem)
  const changes = findBreakingChanges(before, after)
  if (json) printJson({ since: diff, breakingChanges: changes })
  else print(renderBreakingChanges(changes, diff))
  if (changes.some((each) => each.affected.length > 0)) process.exitCode = 1
}
