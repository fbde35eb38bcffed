/**
 * Finds the service of the job or the workflow that a command names.
 */
import { escapeText } from '../../core/base/errors/escape.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import { formatList } from '../format.ts'
import { runOnEachService } from './connect.ts'

/** Looks among the declared names, or else among the stored ones. `given` can start with the service. @throws HF_USAGE */
export async function findQueue(
  system: System,
  kind: 'job' | 'workflow',
  given: string,
): Promise<{ readonly service: Service; readonly name: string }> {
  const separator = kind === 'job' ? '#' : ':'
  const namesOf = ({ jobs, workflows }: Service): readonly string[] =>
    (kind === 'job' ? jobs.filter(({ workflow }) => workflow === undefined) : workflows).map(
      ({ name }) => name,
    )
  const only = system.services.find((each) => given.startsWith(each.name + separator))
  const name = only === undefined ? given : given.slice(only.name.length + 1)
  const candidates = only === undefined ? system.services : [only]
  const owners = candidates.filter((each) => namesOf(each).includes(name))
  if (owners.length === 0) {
    const stored = await runOnEachService(system, `${kind}s.list`, { name, limit: 1 }, { only })
    owners.push(...stored.flatMap(({ service, result }) => (result.length > 0 ? service : [])))
  }
  if (owners[0] !== undefined && owners.length === 1) return { service: owners[0], name }
  const detail =
    owners.length === 0
      ? `unknown ${kind} '${escapeText(given)}'. Declared ${kind}s: ${formatList(candidates.flatMap(namesOf)) || 'none'}`
      : `several services have this ${kind}. Use one of: ${formatList(owners.map((each) => each.name + separator + name))}`
  throw new HoldfastError('HF_USAGE', { detail })
}
