/**
 * The `holdfast tenants` commands.
 */
import { addErasures } from '../../core/operate/erasure/tenant.ts'
import { authorOf, type AuthorOptions } from '../operations/author.ts'
import { runOnEachService } from '../operations/connect.ts'
import { print, printJson } from '../output.ts'
import { loadOrReadSystem } from '../project/read-system.ts'

/** Erases a tenant in each service, and prints what was erased. */
export async function runErase(
  tenant: string,
  folder: string,
  options: AuthorOptions & { readonly json?: boolean },
): Promise<void> {
  const system = await loadOrReadSystem(folder)
  const parts = await runOnEachService(system, 'tenants.erase', { tenant, ...authorOf(options) })
  const erased = addErasures(parts.map(({ result }) => result))
  if (options.json) return printJson(erased)
  const counts = Object.entries(erased).map(([kind, count]) => `${kind} ${count}`)
  print(`erased: ${counts.join(', ')}`)
}
