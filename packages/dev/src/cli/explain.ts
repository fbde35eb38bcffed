/**
 * Implements `holdfast explain EDGE`, which lists the stages of a call over an edge, with each
 * setting and its source.
 *
 * Exit codes: 0 on success; 2 if the edge does not exist.
 */
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import {
  isThirdParty,
  NETWORK_CONSTANTS,
  explain,
  explainServer,
  type ExplainedNumber,
  type ExplainedStage,
  HoldfastError,
  type EdgeOperation,
  edgeOperations,
  type System,
  loadSystem,
  paint,
  print,
  printJson,
} from 'holdfast/internal'
import { describeBackgroundUses } from '../map/index.ts'

interface ExplainOptions {
  readonly json?: boolean
}

interface NamedOperation {
  /** For example, `orders>payments.authorize`. */
  readonly name: string
  readonly reference: EdgeOperation
  /** Describes each use by a workflow, a schedule or a leader. */
  readonly background: readonly string[]
  /** The file and line of the declaration, relative to the working directory. */
  readonly location: string | undefined
}

/**
 * Explains the operation that `name` refers to, or every operation if it refers to a whole edge.
 */
export async function explainEdge(
  name: string,
  folder: string,
  options: ExplainOptions,
): Promise<void> {
  const system = await loadSystem(folder)
  const all = listOperations(system)
  const matching = all.filter((each) => each.name === name || each.name.startsWith(`${name}.`))
  if (matching.length === 0) {
    const edges = [...new Set(all.map((each) => each.name.split('.', 1)[0]))].join(', ')
    throw new HoldfastError('HF_USAGE', {
      detail: `${system.name} has no call edge '${name}'`,
      fix: edges === '' ? 'The system has no call edges.' : `Available call edges: ${edges}.`,
    })
  }
  const target = matching[0]?.reference.target ?? ''
  const service = system.services.find((each) => each.name === target)
  const isExternal = isThirdParty(system, target)
  const explained = matching.map(({ name: edge, reference, location, background }) => {
    const out = explain(reference, { isExternal }).map((stage) => withConnection(stage, isExternal))
    return { edge, location, background, out }
  })
  // The server stages of an external service are unknown.
  const serverStages = service === undefined ? [] : explainServer(service).map(withSockets)
  if (options.json) return printJson({ edges: explained, in: serverStages })
  for (const each of explained) printEdge(each)
  print(
    paint(
      'bold',
      serverStages.length > 0
        ? `${target}: server stages, for every request`
        : `${target} is ${isExternal ? 'an external' : 'a foreign'} service`,
    ),
  )
  printStages(serverStages, toRelativeLocation(service?.location))
}

/** Adds the listener's socket limits, which the `rpc` layer cannot import. */
function withSockets(stage: ExplainedStage): ExplainedStage {
  return stage.name === 'sockets'
    ? { ...stage, numbers: toFixedSettings(NETWORK_CONSTANTS.sockets) }
    : stage
}

/** Adds the constants of the HTTP client. An external service has no connect timeout. */
function withConnection(stage: ExplainedStage, isExternal: boolean): ExplainedStage {
  if (stage.name !== 'transport') return stage
  const settings = toFixedSettings(NETWORK_CONSTANTS.http).filter(
    ({ name }) => !isExternal || name !== 'connectMsMax',
  )
  return { ...stage, numbers: [...stage.numbers, ...settings] }
}

function toFixedSettings(numbers: Readonly<Record<string, number>>): readonly ExplainedNumber[] {
  return Object.entries(numbers).map(([name, value]) => ({ name, value, from: 'fixed' }))
}

function listOperations(system: System): readonly NamedOperation[] {
  return system.services.flatMap((service) =>
    service.uses.flatMap((edge) =>
      edgeOperations(edge).map((reference) => ({
        name: `${service.name}>${reference.target}.${reference.operation.name}`,
        reference,
        background: describeBackgroundUses(service, reference),
        location: toRelativeLocation(edge['~edge'].location),
      })),
    ),
  )
}

interface EdgeExplanation {
  readonly edge: string
  readonly location: string | undefined
  readonly background: readonly string[]
  readonly out: readonly ExplainedStage[]
}

function printEdge({ edge, location, background, out }: EdgeExplanation): void {
  print(paint('bold', edge))
  for (const line of background) print(`  ${line}`)
  printStages(out, location)
  print('')
}

function printStages(stages: readonly ExplainedStage[], location: string | undefined): void {
  for (const [index, { name, why, isActive, numbers }] of stages.entries()) {
    const off = isActive ? '' : paint('dim', '  not declared')
    print(`  ${String(index + 1).padStart(2)} ${name}${off}`)
    print(paint('dim', `     ${why}`))
    for (const each of numbers) print(`     ${formatSetting(each, location)}`)
  }
}

function formatSetting(
  { name, value, from }: ExplainedNumber,
  location: string | undefined,
): string {
  const where = location === undefined ? '' : `, ${location}`
  const declaredAt = from === 'preset' ? `preset${where}` : `declared for the ${from}${where}`
  const source = from === 'default' || from === 'fixed' ? paint('dim', from) : declaredAt
  return `${name.padEnd(32)} ${String(value).padEnd(10)} ${source}`
}

/** Formats a location relative to the working directory, such as `orders/edges.ts:12`. */
function toRelativeLocation(location: string | undefined): string | undefined {
  const [, file, line] = /^(.*):(\d+)$/.exec(location ?? '') ?? []
  if (file === undefined) return undefined
  const path = file.startsWith('file://') ? fileURLToPath(file) : file
  return `${relative(process.cwd(), path)}:${line}`
}
