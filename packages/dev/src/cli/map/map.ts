/**
 * Implements `holdfast map`, which renders a system and checks it against thresholds.
 *
 * Exit codes: 0 if every threshold is met; 1 if a threshold is exceeded or a lint reports an error;
 * 2 if the command line or a declaration is invalid; 3 if a trace file cannot be read. Threshold
 * failures go to standard error, so that the map can be piped.
 */
import { dirname } from 'node:path'
import {
  kafkaGuarantees,
  REDIS_STREAMS,
  readConfig,
  type System,
  loadSystem,
  paint,
  print,
  printJson,
  writeOutputFile,
} from 'holdfast/internal'
import {
  type ThresholdViolation,
  checkThresholds,
  formatFinding,
  toJson,
  buildMap,
  type MapOptions,
  renderMermaid,
  type SystemMap,
  renderSvg,
  renderText,
  type Tone,
} from '../../map/index.ts'
import { printDifferences } from './diff.ts'
import { observeSimulatedRuns } from './observed.ts'
import {
  parseAssumptions,
  parseThresholds,
  type MapCommandOptions,
  assertCompatibleOptions,
} from './options.ts'
import { printTraces } from './traces.ts'
import { parseInteger } from '../parse-integer.ts'

/** Prints the map, and exits with 1 if a threshold is exceeded or a declaration has an error. */
export async function map(path: string, options: MapCommandOptions): Promise<void> {
  assertCompatibleOptions(options)
  if (options.fromOtlp !== undefined) return printTraces(options.fromOtlp)
  const limits = parseThresholds(options)
  // The path may be a scenario file, to select one of several in a folder.
  const folder = /\.sim\.\w+$/.test(path) ? dirname(path) : path
  const system = await loadSystem(folder)
  const observation =
    options.simulate === undefined
      ? undefined
      : await observeSimulatedRuns(
          path,
          system,
          parseInteger('--simulate', options.simulate, 100_000),
        )
  const assumptions = { ...parseAssumptions(options), ...configuredBroker(system) }
  const systemMap = buildMap(system, {
    ...assumptions,
    ...(observation === undefined ? {} : { observation }),
  })
  const breaches = checkThresholds(systemMap, limits)
  if (options.diff === undefined) await printMap(systemMap, breaches, options)
  else await printDifferences(folder, { ...options, diff: options.diff }, { system, assumptions })
  for (const breach of breaches) {
    const mark = paint('red', '✗', process.stderr)
    print(`${mark} ${breach.threshold}  ${breach.entryPoint}: ${breach.message}`, process.stderr)
  }
  const errors = systemMap.findings.filter(({ severity }) => severity === 'error')
  // The text format already includes the errors. The other formats are meant for programs, so also
  // print the errors to standard error, where the user sees them.
  if (options.json ?? options.mermaid ?? (options.svg ?? options.diff) !== undefined)
    for (const each of errors) print(formatFinding(each), process.stderr)
  if (breaches.length + errors.length > 0) process.exitCode = 1
}

/** Returns the guarantees of the broker that the current environment configures. */
function configuredBroker(system: System): Pick<MapOptions, 'broker'> {
  const { kafka, redisUrl } = readConfig(process.env, system)
  if (kafka !== undefined) return { broker: kafkaGuarantees(kafka.replicas) }
  return redisUrl === undefined ? {} : { broker: REDIS_STREAMS }
}

async function printMap(
  systemMap: SystemMap,
  breaches: readonly ThresholdViolation[],
  options: MapCommandOptions,
): Promise<void> {
  const { svg } = options
  if (svg !== undefined) await writeOutputFile(svg, renderSvg(systemMap))
  if (options.json) return printJson({ ...Object(toJson(systemMap)), breaches })
  if (options.mermaid) return print(renderMermaid(systemMap).trimEnd())
  if (svg !== undefined) return print(svg)
  for (const line of renderText(systemMap, colorize)) print(line)
}

const COLORS = {
  heading: 'bold',
  call: 'cyan',
  event: 'yellow',
  faint: 'dim',
  error: 'red',
  warning: 'yellow',
  note: 'dim',
} as const satisfies Readonly<Record<Tone, Parameters<typeof paint>[0]>>

function colorize(tone: Tone, text: string): string {
  return paint(COLORS[tone], text)
}
