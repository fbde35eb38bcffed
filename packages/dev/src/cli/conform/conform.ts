/**
 * Implements `holdfast conform URL`, which checks a running service against the wire protocol.
 *
 * Exit codes: 0 if every rule that was not skipped has passed; 1 if a rule failed; 2 if a rule was not
 * observed, no rule ran, or the command line is invalid.
 */
import { basename } from 'node:path'
import {
  assert,
  findFile,
  HoldfastError,
  importUserModule,
  isHoldfastError,
  isLoopback,
  listPermissions,
  loadSystem,
  nodeClock,
  nodeRandom,
  nodeTimers,
  paint,
  print,
  printJson,
  readConfig,
  reportFailure,
  type System,
} from 'holdfast/internal'
import { checkService, isProbe, type RuleResult, UNDECLARED_CALLER } from '../../conform/index.ts'
import { ensureCertificates } from '../certs/dev-certificates.ts'
import { loadEnvFile } from '../dev/env-file.ts'
import { createSender, type TlsConfig } from './http-sender.ts'

interface ConformOptions {
  readonly service?: string
  readonly skip?: readonly string[]
  readonly yes?: boolean
  readonly json?: boolean
}

const PROBE_FILE = /\.conform\.(ts|js|mjs)$/

const STATUSES = {
  passed: { label: 'passed', style: 'green' },
  failed: { label: 'failed', style: 'red' },
  'not-observed': { label: 'not observed', style: 'yellow' },
  skipped: { label: 'skipped', style: 'dim' },
} as const

/** Checks the service at `url` and exits, because a probe may have left a database connection open. */
export async function conformAndExit(
  url: string,
  folder: string,
  options: ConformOptions,
): Promise<void> {
  await conform(url, folder, options).catch((error: unknown) =>
    reportFailure(error, options.json === true),
  )
  for (const stream of [process.stdout, process.stderr])
    await new Promise((resolve) => stream.write('', resolve))
  process.exit()
}

async function conform(url: string, folder: string, options: ConformOptions): Promise<void> {
  const origin = parseOrigin(url, options.yes === true)
  loadEnvFile(folder)
  const system = await loadSystem(folder)
  const file = await findProbeFile(folder, options.service)
  const service = basename(file).replace(PROBE_FILE, '')
  const probes = Object.values(await importUserModule(file))
    .flat()
    .filter(isProbe)
  const usesTls = origin.protocol === 'https:'
  const send = createSender(origin, service, usesTls ? await findTls(system, service) : undefined)
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const results: RuleResult[] = []
  for await (const result of checkService(
    { system, service, usesTls, world, send },
    probes,
    options.skip,
  )) {
    if (options.json !== true) printResult(result, results.at(-1))
    results.push(result)
  }
  const count = (status: string): number => results.filter((each) => each.status === status).length
  if (count('failed') > 0) process.exitCode = 1
  else if (count('not-observed') > 0 || count('passed') === 0) process.exitCode = 2
  if (options.json === true) return printJson({ service, results })
  const counts = Object.entries(STATUSES).map(([status, { label }]) => `${count(status)} ${label}`)
  print(`\n${service}: ${counts.join(', ')}`)
  print(
    paint(
      'dim',
      'Crashes, retention and the scope of keys are not checked. See node_modules/holdfast-dev/docs/services/other-languages.md',
    ),
  )
}

/** @throws HF_USAGE if the text is not an origin, or is that of another machine and not confirmed. */
export function parseOrigin(text: string, isConfirmed: boolean): URL {
  const url = URL.parse(text)
  if (url === null || !/^https?:$/.test(url.protocol) || url.href !== `${url.origin}/`) {
    throw new HoldfastError('HF_USAGE', {
      detail: 'the address must be an origin, without a path or credentials',
      fix: "Give the service's internal port, such as https://127.0.0.1:4001.",
    })
  }
  if (isConfirmed || isLoopback(url.hostname.replaceAll(/[[\]]/g, ''))) return url
  throw new HoldfastError('HF_USAGE', {
    detail: `${url.host} is not on this machine, and the check sends real commands and events that it does not undo`,
    fix: 'If this is a test environment, confirm with --yes.',
  })
}

async function findProbeFile(folder: string, service: string | undefined): Promise<string> {
  const matches = (name: string): boolean =>
    PROBE_FILE.test(name) && (service === undefined || name.replace(PROBE_FILE, '') === service)
  return findFile(folder, matches, `${service ?? 'SERVICE'}.conform.ts`).catch((error: unknown) => {
    if (!isHoldfastError(error)) throw error
    throw new HoldfastError('HF_USAGE', {
      detail: error.detail,
      fix: "Export the service's probes from SERVICE.conform.ts (docs/services/other-languages.md). If there are several such files, choose one with --service.",
    })
  })
}

/** Returns the configured certificates, or else issues development certificates for the callers. */
async function findTls(system: System, service: string): Promise<TlsConfig> {
  const { security, directory } = readConfig(process.env, system)
  if (security.kind === 'tls') {
    if (security.certFile.includes('{service')) return security
    throw new HoldfastError('HF_USAGE', {
      detail: 'the check acts as several callers, but HOLDFAST_TLS_CERT names one certificate',
      fix: 'Put {service} in HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY.',
    })
  }
  const callers = listPermissions(system).flatMap((each) =>
    each.service === service ? each.caller : [],
  )
  const variables = await ensureCertificates(directory, [...new Set(callers), UNDECLARED_CALLER])
  const issued = readConfig(variables, system).security
  assert(issued.kind === 'tls', 'the development certificates select mutual TLS')
  return issued
}

function printResult(
  { operation, rule, status, detail }: RuleResult,
  previous: RuleResult | undefined,
): void {
  const isFirst = operation !== previous?.operation
  if (isFirst) print(paint('bold', operation))
  const { label, style } = STATUSES[status]
  const reason = !isFirst && detail === previous.detail ? 'as above' : detail
  print(`  ${paint(style, label.padEnd(12))}  ${rule}${detail === undefined ? '' : `: ${reason}`}`)
}
