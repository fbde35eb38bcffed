/**
 * Reads the settings of logs, traces and metrics from the environment.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Environment } from '../../model/dependency.ts'
import { LOG_LEVELS } from '../logger.ts'
import type { LogLevel } from '../log.ts'
import type { Sampling } from '../local-tracer.ts'

/** The validated settings of logs and traces. */
export interface TelemetrySettings {
  readonly logLevel: LogLevel
  /** Which lines are written to standard output. */
  readonly logOutput: 'all' | 'errors' | 'handlers' | 'none'
  /** Which traces reach `onSpan` and the console while the application has no OpenTelemetry SDK. */
  readonly sampling: Sampling
  /** Describes each variable of the sampler that is ignored, because Holdfast does not support its value. */
  readonly ignored: readonly string[]
}

const SAMPLERS = ['always_on', 'always_off', 'traceidratio'].flatMap((name) => [
  `parentbased_${name}`,
  name,
])

/**
 * Reads the settings of logs and traces. If the application has an SDK, the sampler's variables are meant
 * for it and may have values that Holdfast does not support, so they are not read. Without one, such a value is
 * ignored, as OpenTelemetry requires, because a platform may set these variables for every program.
 *
 * @throws HF_CONFIG_INVALID (effect none), with all invalid values of the other variables.
 */
export function readTelemetrySettings(
  environment: Environment,
  {
    defaultOutput,
    hasSdk,
  }: { readonly defaultOutput: TelemetrySettings['logOutput']; readonly hasSdk: boolean },
): TelemetrySettings {
  const problems: string[] = []
  const ignored: string[] = []
  const own = new Variables(environment, problems)
  const otel = new Variables(hasSdk ? {} : environment, ignored)
  const settings = {
    logLevel: own.choice('HOLDFAST_LOG_LEVEL', LOG_LEVELS) ?? 'info',
    logOutput:
      own.choice('HOLDFAST_LOG_OUTPUT', ['all', 'errors', 'handlers', 'none']) ?? defaultOutput,
    sampling: readSampling(otel),
    ignored,
  }
  if (problems.length === 0) return settings
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: problems.join('; '),
    fix: 'Correct the variables (docs/reference/library.md#environment-variables).',
  })
}

/**
 * Returns the address on which Prometheus can scrape the metrics, if one is set.
 *
 * @throws HF_CONFIG_INVALID (effect none), with all invalid values.
 */
export function readMetricsAddress(
  environment: Environment,
  internalHost: string,
): { readonly host: string; readonly port: number } | undefined {
  const problems: string[] = []
  const variables = new Variables(environment, problems)
  const port = variables.number('HOLDFAST_METRICS_PORT', 1, 65_535)
  const host = variables.text('HOLDFAST_METRICS_HOST')
  if (!Number.isInteger(port ?? 0)) problems.push(`the metrics port ${port} is not an integer`)
  if (host !== undefined && port === undefined)
    problems.push('HOLDFAST_METRICS_HOST is set, but HOLDFAST_METRICS_PORT is not')
  if (problems.length === 0)
    return port === undefined ? undefined : { host: host ?? internalHost, port }
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: problems.join('; '),
    fix: 'Correct the variables (docs/library/observability.md).',
  })
}

/** @see https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/ */
function readSampling(otel: Variables): Sampling {
  const name = otel.choice('OTEL_TRACES_SAMPLER', SAMPLERS) ?? 'parentbased_always_on'
  const ratio = name.endsWith('traceidratio')
    ? (otel.number('OTEL_TRACES_SAMPLER_ARG', 0, 1) ?? 1)
    : Number(name.endsWith('always_on'))
  return { ratio, isParentBased: name.startsWith('parentbased_') }
}

/** Each method returns `undefined` for a variable that is unset, empty or invalid. */
class Variables {
  readonly #environment: Environment
  readonly #problems: string[]

  constructor(environment: Environment, problems: string[]) {
    this.#environment = environment
    this.#problems = problems
  }

  text(name: string): string | undefined {
    return this.#environment[name]?.trim() || undefined
  }

  choice<const T extends string>(name: string, valid: readonly T[]): T | undefined {
    const text = this.text(name)?.toLowerCase()
    const found = valid.find((each) => each === text)
    if (text !== undefined && found === undefined)
      this.#problems.push(`${name} must be one of ${valid.join(', ')}, not '${text.slice(0, 40)}'`)
    return found
  }

  number(name: string, min: number, max: number): number | undefined {
    const text = this.text(name)
    if (text === undefined) return undefined
    if (Number(text) >= min && Number(text) <= max) return Number(text)
    this.#problems.push(`${name} must be from ${min} to ${max}, not '${text.slice(0, 40)}'`)
    return undefined
  }
}

/** Returns the name of the deployed code, if it has one. */
export function readRelease(environment: Environment): string | undefined {
  return environment['HOLDFAST_RELEASE']?.slice(0, 200) || undefined
}
