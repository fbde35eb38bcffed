/**
 * Validates the options of `holdfast map` and converts them to assumptions and thresholds.
 */
import { HoldfastError, parseDurationArgument } from 'holdfast/internal'
import type { Thresholds, MapOptions } from '../../map/index.ts'

/** The options as they appear on the command line. */
export interface MapCommandOptions {
  readonly json?: boolean
  readonly mermaid?: boolean
  readonly svg?: string
  readonly diff?: string
  readonly fromOtlp?: string
  readonly availability?: readonly string[]
  readonly rate?: string
  readonly capacity?: readonly string[]
  readonly instances?: readonly string[]
  readonly simulate?: string
  readonly maxAmplification?: string
  readonly maxLatency?: string
  readonly maxDepth?: string
  readonly requireAvailability?: string
}

/** The options that can be used with `--from-otlp`. */
const OTLP_OPTIONS: ReadonlySet<string> = new Set(['fromOtlp', 'json'])

/** The options that render a single map, and so cannot be used with `--diff`. */
const SINGLE_MAP_OPTIONS: ReadonlySet<string> = new Set(['mermaid', 'svg'])

/**
 * Rejects options that would be ignored, because an ignored threshold would look like one that was
 * met.
 *
 * @throws HF_USAGE (effect none) naming the option.
 */
export function assertCompatibleOptions(options: MapCommandOptions): void {
  const { fromOtlp, diff } = options
  const isIgnored = (name: string): boolean =>
    fromOtlp === undefined ? SINGLE_MAP_OPTIONS.has(name) : !OTLP_OPTIONS.has(name)
  const ignored = Object.keys(options).find(isIgnored)
  if (fromOtlp !== undefined && ignored !== undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${toFlag(ignored)} cannot be used with --from-otlp, because it needs a declared system`,
      fix: 'Remove the option. --from-otlp always prints JSON.',
    })
  }
  if (diff !== undefined && ignored !== undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${toFlag(ignored)} cannot be used with --diff, because it renders a single map`,
      fix: `Run \`holdfast map\` once with ${toFlag(ignored)}, and once with --diff.`,
    })
  }
}

/** Converts `maxDepth` to `--max-depth`. */
function toFlag(name: string): string {
  return `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`
}

/**
 * Parses the threshold options.
 *
 * @throws HF_USAGE (effect none) with the option's name and range.
 */
export function parseThresholds(options: MapCommandOptions): Thresholds {
  const { maxAmplification, maxLatency, maxDepth, requireAvailability } = options
  return {
    ...(maxAmplification === undefined
      ? {}
      : { amplificationMax: parseNumber('--max-amplification', maxAmplification, 1e12) }),
    ...(maxLatency === undefined
      ? {}
      : { latencyMsMax: parseDurationArgument('--max-latency', maxLatency) }),
    ...(maxDepth === undefined ? {} : { depthMax: parseNumber('--max-depth', maxDepth, 1_000) }),
    ...(requireAvailability === undefined
      ? {}
      : { availabilityMin: parseNumber('--require-availability', requireAvailability, 100) / 100 }),
  }
}

/**
 * Parses the availability, rate, capacity and instance options.
 *
 * @throws HF_USAGE (effect none) for an invalid value.
 */
export function parseAssumptions(options: MapCommandOptions): MapOptions {
  const { availability: assume = [], rate, capacity = [], instances = [] } = options
  const percentages = assume.map((text) => parseNamedNumber('--availability', text, 100))
  const fallback = percentages.findLast(({ name }) => name === undefined)
  return {
    availability: byName(percentages.map(({ name, value }) => ({ name, value: value / 100 }))),
    ...(fallback === undefined ? {} : { availabilityDefault: fallback.value / 100 }),
    ...(rate === undefined ? {} : { ratePerSecond: parseNumber('--rate', rate, 1e9) }),
    capacityPerSecond: byName(
      capacity.map((text) => requireName('--capacity', parseNamedNumber('--capacity', text, 1e9))),
    ),
    instances: byName(
      instances.map((text) =>
        requireName('--instances', parseNamedNumber('--instances', text, 1e6)),
      ),
    ),
  }
}

interface NamedNumber {
  readonly name: string | undefined
  readonly value: number
}

/** Parses `99.9` or `provider=99.5`. */
function parseNamedNumber(option: string, text: string, max: number): NamedNumber {
  const [left = '', right] = text.split('=')
  return {
    name: right === undefined ? undefined : left,
    value: parseNumber(option, right ?? left, max),
  }
}

function requireName(option: string, each: NamedNumber): NamedNumber {
  if (each.name !== undefined) return each
  throw new HoldfastError('HF_USAGE', {
    detail: `${option} ${each.value} is missing a service name`,
    fix: `For example: ${option} orders=${each.value}`,
  })
}

function byName(all: readonly NamedNumber[]): Readonly<Record<string, number>> {
  return Object.fromEntries(
    all.flatMap(({ name, value }) => (name === undefined ? [] : [[name, value]])),
  )
}

function parseNumber(option: string, text: string, max: number): number {
  const value = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN
  if (value >= 0 && value <= max) return value
  throw new HoldfastError('HF_USAGE', {
    detail: `${option} must be a number from 0 to ${max}, not '${text}'`,
  })
}
