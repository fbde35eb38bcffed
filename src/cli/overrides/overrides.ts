/**
 * The `holdfast overrides` commands.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { escapeText } from '../../core/base/errors/escape.ts'
import { formatTimestamp } from '../../core/base/world/timestamp.ts'
import { listOverrideTargets } from '../../core/operate/overrides/targets.ts'
import type { OverrideTarget } from '../../core/runtime/override-target.ts'
import { serviceOfTarget } from '../../services/context/override-targets.ts'
import { NO_EXPIRY_MS } from '../../core/operate/overrides/store.ts'
import { jobOperation } from '../../core/model/jobs/job.ts'
import { WORKER } from '../../core/model/worker-name.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import {
  describeLimits,
  describeSelector,
  type OperatorOverride,
} from '../../core/runtime/active-overrides.ts'
import { authorOf, type AuthorOptions } from '../operations/author.ts'
import { runOnEachService, runOnService } from '../operations/connect.ts'
import { paint, print, printJson } from '../output.ts'
import { localServices } from '../project/databases.ts'
import { loadOrReadSystem } from '../project/read-system.ts'
import { workOf } from '../../services/context/service-work.ts'

interface Options extends AuthorOptions {
  readonly json?: boolean
}

/** Prints the overrides in force. */
export async function runList(folder: string, { json }: Options): Promise<void> {
  const found = await runOnEachService(await loadOrReadSystem(folder), 'overrides.list')
  const overrides = found.flatMap(({ result }) => result.overrides)
  const notes = found.flatMap(({ result }) => result.notes)
  if (json) return printJson({ overrides, notes })
  for (const each of overrides) printOverride(each)
  if (overrides.length === 0) print('no overrides')
  for (const note of notes) print(note)
}

/** Prints the overrides of jobs or workflows above a command's output, because they explain why work is waiting. */
export async function printOverridesOf(
  system: System,
  kind: 'job' | 'workflow',
  only?: { readonly service: Service; readonly name: string },
): Promise<void> {
  for (const service of only === undefined ? localServices(system) : [only.service]) {
    const names = service.jobs
      .filter(({ workflow }) => (workflow === undefined) === (kind === 'job'))
      .filter(({ name, workflow = name }) => only === undefined || workflow === only.name)
      .map((each) => jobOperation(service.name, each))
    if (names.length === 0) continue
    const { overrides } = await runOnService(system, service, 'overrides.list', {})
    for (const each of overrides.filter(({ target }) => names.includes(target))) {
      printOverride(each)
      print('    This override applies until it expires, or until `holdfast overrides clear`.')
    }
  }
}

/** Prints what can be overridden. It needs no database. */
export async function runTargets(folder: string, { json }: Options): Promise<void> {
  const system = await loadOrReadSystem(folder)
  const targets = system.services.flatMap((service) => listOverrideTargets(workOf(system, service)))
  if (json) return printJson({ targets })
  const width = Math.max(...targets.map(({ name }) => name.length)) + 2
  for (const each of targets.toSorted((one, other) => (one.name < other.name ? -1 : 1)))
    print(
      `${paint('cyan', `'${each.name}'`.padEnd(width))}  ${each.kind.padEnd(12)}  ${each.refusal ?? describeOptions(each)}`,
    )
}

function describeOptions({ declared, filters }: OverrideTarget): string {
  const limits = Object.entries(declared).flatMap(([name, max]) => {
    if (max === undefined || (max === 1 && name !== 'rate')) return []
    if (name === 'deadlineMs') return `deadline (below ${max}ms)`
    return max === Infinity ? name : `${name} (below ${max})`
  })
  return ['pause', ...limits, ...filters].map((each) => `--${each}`).join(' ')
}

/** Sets or clears an override. The operation validates the remaining options. */
export async function runChange(
  action: 'set' | 'clear',
  name: string,
  folder: string,
  options: Options,
): Promise<void> {
  const { json, by: _by, ...given } = options
  const system = await loadOrReadSystem(folder)
  const target = findTarget(system, name)
  const parameters = { ...given, target, ...authorOf(options) }
  const result = await runOnService(
    system,
    serviceOfTarget(system, target),
    `overrides.${action}`,
    parameters,
  )
  if (json) return printJson(result)
  if (action === 'set') printOverride(result.override)
  else print(`${paint('cyan', escapeText(describeSelector(result.override)))}  cleared`)
  for (const note of [...result.notes, 'Instances apply the change within about 4 seconds.'])
    print(escapeText(note))
}

/** Returns the target that a job, a workflow or a schedule with this name has. Any other name is a target already. */
function findTarget(system: System, name: string): string {
  const { services } = system
  if (services.some((service) => service.name === name && name !== WORKER)) return name
  const targets = services.flatMap((service) =>
    workOf(system, service)
      .jobs.filter((job) => (job.schedule?.name ?? job.workflow ?? job.name) === name)
      .map((job) => jobOperation(service.name, job)),
  )
  if (targets.length <= 1) return targets[0] ?? name
  throw new HoldfastError('HF_USAGE', {
    detail: `several jobs, workflows or schedules are named '${name}'`,
    fix: `Pass one of ${targets.map((each) => `'${each}'`).join(', ')}. # marks a job, : a workflow and @ a schedule.`,
  })
}

function printOverride(override: OperatorOverride): void {
  const until =
    override.endsAtMs === NO_EXPIRY_MS ? 'it is cleared' : formatTimestamp(override.endsAtMs)
  print(
    `${paint('cyan', escapeText(describeSelector(override)))}  ${describeLimits(override)}  until ${until}`,
  )
  print(escapeText(`    ${override.actor}: ${override.reason}`))
}
