/**
 * `holdfast explain EDGE`: what happens to a call over an arrow, stage by stage, with every number and
 * who chose it.
 *
 * Exit codes: 0 explained, 2 there is no such edge.
 */
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import {
  networkNumbers,
  explain,
  explainIncoming,
  type ExplainedNumber,
  type ExplainedStage,
  HoldfastError,
  type EdgeOperation,
  type System,
  loadSystem,
  paint,
  print,
  printJson,
} from 'holdfast/internal'

interface ExplainOptions {
  readonly json?: boolean
}

interface ArrowNamed {
  /** `orders>payments.authorize`. */
  readonly name: string
  readonly reference: EdgeOperation
  /** File and line of its declaration, seen from here. */
  readonly at: string | undefined
}

/** Explains the arrows that `name` means: one operation, or all of an edge. */
export async function explainEdge(
  name: string,
  folder: string,
  options: ExplainOptions,
): Promise<void> {
  const system = await loadSystem(folder)
  const all = arrowsOf(system)
  const meant = all.filter((each) => each.name === name || each.name.startsWith(`${name}.`))
  if (meant.length === 0) {
    const edges = [...new Set(all.map((each) => each.name.split('.', 1)[0]))].join(', ')
    throw new HoldfastError('HF_USAGE', {
      detail: `${system.name} has no call edge '${name}'`,
      fix: edges === '' ? 'It has no call edges at all.' : `Its call edges are: ${edges}.`,
    })
  }
  const target = meant[0]?.reference.target ?? ''
  const service = system.services.find((each) => each.name === target)
  const isForeign = service === undefined
  const explained = meant.map(({ name: edge, reference, at }) => {
    return { edge, at, out: explain(reference, { isForeign }).map(withConnection) }
  })
  // What a foreign service does with a call is its own affair, and nobody here knows it.
  const hops = isForeign ? [] : explainIncoming(service).map(withSockets)
  if (options.json) return printJson({ edges: explained, in: hops })
  for (const each of explained) printArrow(each)
  print(paint('bold', hops.length > 0 ? `in ${target}, every call` : `${target} is foreign`))
  printStages(hops, seenFromHere(service?.at))
}

/** The numbers of the listener, which this layer knows. */
function withSockets(hop: ExplainedStage): ExplainedStage {
  return hop.name === 'sockets' ? { ...hop, numbers: fixed(networkNumbers.sockets) } : hop
}

/** The numbers of what carries the calls of this edge. */
function withConnection(stage: ExplainedStage): ExplainedStage {
  const carrier = stage.numbers.find(({ name }) => name === 'edge.transport')?.value
  if (carrier !== 'http' && carrier !== 'mux') return stage
  return { ...stage, numbers: [...stage.numbers, ...fixed(networkNumbers[carrier])] }
}

function fixed(numbers: Readonly<Record<string, number>>): readonly ExplainedNumber[] {
  return Object.entries(numbers).map(([name, value]) => ({ name, value, from: 'fixed' }))
}

function arrowsOf(system: System): readonly ArrowNamed[] {
  return system.services.flatMap((service) =>
    service.uses.flatMap((edge) =>
      Object.entries<unknown>(edge).flatMap(([operation, reference]) =>
        operation === '~edge'
          ? []
          : // Beside its own description an edge holds one reference for each callable operation.
            [
              {
                name: `${service.name}>${edge['~edge'].target}.${operation}`,
                reference: reference as EdgeOperation,
                at: seenFromHere(edge['~edge'].at),
              },
            ],
      ),
    ),
  )
}

interface Explained {
  readonly edge: string
  readonly at: string | undefined
  readonly out: readonly ExplainedStage[]
}

function printArrow({ edge, at, out }: Explained): void {
  print(paint('bold', edge))
  printStages(out, at)
  print('')
}

function printStages(stages: readonly ExplainedStage[], at: string | undefined): void {
  for (const [index, { name, why, isActive, numbers }] of stages.entries()) {
    const off = isActive ? '' : paint('dim', '  not declared')
    print(`  ${String(index + 1).padStart(2)} ${name}${off}`)
    print(paint('dim', `     ${why}`))
    for (const each of numbers) print(`     ${numberText(each, at)}`)
  }
}

function numberText({ name, value, from }: ExplainedNumber, at: string | undefined): string {
  const where = at === undefined ? '' : `, ${at}`
  const chosen = from === 'preset' ? `preset${where}` : `declared for the ${from}${where}`
  const told = from === 'default' || from === 'fixed' ? paint('dim', from) : chosen
  return `${name.padEnd(32)} ${String(value).padEnd(10)} ${told}`
}

/** `orders/arrows.ts:12`, as an editor can open it from the working directory. */
function seenFromHere(at: string | undefined): string | undefined {
  const [, file, line] = /^(.*):(\d+)$/.exec(at ?? '') ?? []
  if (file === undefined) return undefined
  const path = file.startsWith('file://') ? fileURLToPath(file) : file
  return `${relative(process.cwd(), path)}:${line}`
}
