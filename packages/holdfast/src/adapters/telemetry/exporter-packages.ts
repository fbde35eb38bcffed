/**
 * Loads the official OTLP exporters, which the application installs if it wants them (ADR 0109).
 *
 * Holdfast passes plain data to an exporter and loads no SDK package, so the exporter's version does
 * not have to match that of any other package.
 */
import type * as OpenTelemetry from '@opentelemetry/api'
import { HoldfastError } from '../../base/errors/index.ts'
import { importOptional } from '../optional-module.ts'
import { findRegistrations } from './application-sdk.ts'
import type { OtlpSettings } from './settings.ts'

type Signal = 'trace' | 'metrics'

const API = '@opentelemetry/api'
const EXPORTER_VARIABLES = { trace: 'OTEL_TRACES_EXPORTER', metrics: 'OTEL_METRICS_EXPORTER' }

/**
 * Imports the exporter of a signal.
 *
 * If that is impossible and the application has OpenTelemetry packages, the endpoint may be meant for
 * its own SDK, which may not be registered yet. Unless the exporter was requested by name, the error
 * then goes to `report`, and the result is `undefined`.
 *
 * @throws HF_CONFIG_INVALID (effect none), with the command that installs the exporter.
 */
export async function importExporter<Module>(
  signal: Signal,
  { protocol, isRequested }: OtlpSettings,
  report: (error: HoldfastError) => void,
): Promise<Module | undefined> {
  let cause: unknown
  try {
    if (protocol !== 'grpc') return await importOptional<Module>(packageOf(signal, protocol))
  } catch (error) {
    cause = error
  }
  const api = await importOptional<typeof OpenTelemetry>(API).catch(() => undefined)
  const { detail, fix } = await explain(signal, protocol, api)
  const error = new HoldfastError('HF_CONFIG_INVALID', {
    detail,
    fix: `${fix} Alternatively, register your own OpenTelemetry SDK before you start Holdfast, or set ${EXPORTER_VARIABLES[signal]}=none.`,
    cause,
  })
  if (isRequested || (api ?? findRegistrations()) === undefined) throw error
  report(error)
  return undefined
}

function packageOf(signal: Signal, protocol: OtlpSettings['protocol']): string {
  return `@opentelemetry/exporter-${signal}-otlp-${protocol === 'http/json' ? 'http' : 'proto'}`
}

async function explain(
  signal: Signal,
  protocol: OtlpSettings['protocol'],
  api: typeof OpenTelemetry | undefined,
): Promise<{ readonly detail: string; readonly fix: string }> {
  if (protocol === 'grpc') {
    return {
      detail: `Holdfast's ${signal} export does not support the protocol grpc`,
      fix: 'Set OTEL_EXPORTER_OTLP_PROTOCOL to http/protobuf or http/json.',
    }
  }
  const missing = new Set([packageOf(signal, protocol)])
  // Metrics are opened after traces, and one command should be enough for both.
  const metrics = packageOf('metrics', protocol)
  await importOptional(metrics).catch(() => missing.add(metrics))
  const versions = chooseVersions(api)
  const packages = [...missing].map((name) => `${name}@${versions.exporter}`)
  // Yarn does not install the exporters' peer dependency by itself.
  if (api === undefined) packages.unshift(`${API}@${versions.api}`)
  return {
    // The command is in the detail, because a log line does not have the fix.
    detail: `the OTEL_* variables configure ${signal} export, but ${packageOf(signal, protocol)} is not installed or cannot be loaded: run \`npm install ${packages.join(' ')}\``,
    fix: 'Install the packages. A bundle does not contain them, so it needs them in a node_modules folder next to it.',
  }
}

/**
 * Returns the newest versions that can be installed. An exporter accepts only some minor versions of
 * the API, which does not export its version and is therefore recognized by its features.
 */
function chooseVersions(api: typeof OpenTelemetry | undefined): {
  readonly api: string
  readonly exporter: string
} {
  // The exporters for API 1.10 need Node.js 22.15.
  const isOldNode = process.versions.node.localeCompare('22.15', 'en', { numeric: true }) < 0
  if (api === undefined ? !isOldNode : 'logs' in api) return { api: 'latest', exporter: 'latest' }
  if (api === undefined || 'createGauge' in Object(api.createNoopMeter?.()))
    return { api: '~1.9', exporter: '0.223' }
  return { api: '~1.8', exporter: '0.57' }
}
