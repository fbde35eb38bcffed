/**
 * Reads where metrics go from the environment, without loading any OpenTelemetry package.
 */
import { unescape } from 'node:querystring'
import { HoldfastError } from '../../errors/index.ts'
import type { Environment } from '../../model/index.ts'

/** Where and how often metrics are sent through OTLP. */
export interface OtlpMetricsSettings {
  readonly url: string
  readonly protocol: 'http/protobuf' | 'http/json'
  readonly headers: Readonly<Record<string, string>>
  readonly intervalMs: number
}

/** The destinations of metrics. */
export interface MetricsSettings {
  readonly prometheus: { readonly host: string; readonly port: number } | undefined
  readonly otlp: OtlpMetricsSettings | undefined
}

/**
 * Reads the settings. If the application has its own SDK, the `OTEL_*` variables belong to it.
 *
 * @throws HF_CONFIG_INVALID (effect none)
 */
export function readMetricsSettings(
  environment: Environment,
  { internalHost, hasSdk }: { readonly internalHost: string; readonly hasSdk: boolean },
): MetricsSettings {
  const isDisabled = hasSdk || environment['OTEL_SDK_DISABLED']?.toLowerCase() === 'true'
  const exporters = isDisabled ? [] : readExporters(environment)
  const standard = exporters.includes('prometheus') ? environment : undefined
  const port =
    readInteger(environment, 'HOLDFAST_METRICS_PORT', 65_535) ??
    (standard && (readInteger(standard, 'OTEL_EXPORTER_PROMETHEUS_PORT', 65_535) ?? 9_464))
  const host = environment['HOLDFAST_METRICS_HOST']
  if (host && port === undefined)
    throw invalid('HOLDFAST_METRICS_HOST is set, but HOLDFAST_METRICS_PORT is not')
  return {
    prometheus:
      port === undefined
        ? undefined
        : { host: host || standard?.['OTEL_EXPORTER_PROMETHEUS_HOST'] || internalHost, port },
    otlp: exporters.includes('otlp') ? readOtlp(environment) : undefined,
  }
}

function readExporters(environment: Environment): readonly string[] {
  const text = environment['OTEL_METRICS_EXPORTER']
  if (!text) return readOtlpVariable(environment, 'ENDPOINT') ? ['otlp'] : []
  const names = text.split(',').map((name) => name.trim().toLowerCase())
  const unknown = names.find((name) => !['otlp', 'prometheus', 'none'].includes(name))
  if (unknown === undefined) return names
  throw invalid(
    `OTEL_METRICS_EXPORTER can list otlp, prometheus or none, but not '${unknown.slice(0, 20)}'`,
  )
}

/** The variable for metrics takes precedence over the one for all signals. */
function readOtlpVariable(environment: Environment, name: string): string | undefined {
  return (
    environment[`OTEL_EXPORTER_OTLP_METRICS_${name}`] || environment[`OTEL_EXPORTER_OTLP_${name}`]
  )
}

function readOtlp(environment: Environment): OtlpMetricsSettings {
  const base = environment['OTEL_EXPORTER_OTLP_ENDPOINT'] || 'http://localhost:4318'
  const url =
    environment['OTEL_EXPORTER_OTLP_METRICS_ENDPOINT'] || `${base.replace(/\/$/, '')}/v1/metrics`
  if (!/^https?:$/.test(URL.parse(url)?.protocol ?? ''))
    throw invalid('the OTLP endpoint must be an http or https URL (its value is not shown)')
  const protocol = readOtlpVariable(environment, 'PROTOCOL') || 'http/protobuf'
  if (protocol !== 'http/protobuf' && protocol !== 'http/json') {
    throw invalid(
      `the OTLP protocol must be http/protobuf or http/json, not '${protocol.slice(0, 20)}'. For another one, register your own MeterProvider`,
    )
  }
  const headers = {
    ...readHeaders(environment, 'OTEL_EXPORTER_OTLP_HEADERS'),
    ...readHeaders(environment, 'OTEL_EXPORTER_OTLP_METRICS_HEADERS'),
  }
  const intervalMs = readInteger(environment, 'OTEL_METRIC_EXPORT_INTERVAL', 86_400_000) ?? 60_000
  return { url, protocol, headers, intervalMs }
}

function readHeaders(environment: Environment, name: string): Record<string, string> {
  const pairs = (environment[name] ?? '').split(',').filter((pair) => pair.trim() !== '')
  return Object.fromEntries(
    pairs.map((pair) => {
      const [, key, value] = /^\s*([^=\s]+)\s*=(.*)$/.exec(pair) ?? []
      if (key !== undefined && value !== undefined) return [key, unescape(value.trim())]
      throw invalid(`${name} must look like key=value,key=value (its value is not shown)`)
    }),
  )
}

function readInteger(environment: Environment, name: string, max: number): number | undefined {
  const text = environment[name]
  if (!text) return undefined
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
  throw invalid(`${name} must be an integer from 1 to ${max}, not '${text.slice(0, 20)}'`)
}

function invalid(detail: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', { detail })
}
