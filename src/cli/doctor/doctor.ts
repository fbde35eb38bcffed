/**
 * The `holdfast doctor` command, which checks a deployment against its declarations. It changes
 * nothing, and each check has a time limit (docs/services/deploy.md).
 */
import { inspectCertificate } from '../../serve/inspect.ts'
import { escapeText } from '../../core/base/errors/escape.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { assertPortsAreProtected } from '../../services/config/security-config.ts'
import { listDirectTargets, type System } from '../../services/model/system.ts'
import { nodeClock } from '../../core/base/world/node.ts'
import { paint, print, printJson } from '../output.ts'
import { projectConfig } from '../project/load-system.ts'
import { loadOrReadSystem } from '../project/read-system.ts'
import { checkAddresses } from './addresses.ts'
import { type CheckResult, fromError, pass, runCheck, unknown, type Verdict } from './check.ts'
import { checkDatabases, type Deployment } from './databases.ts'
import { checkEtcd } from '../../extensions/leaders/commands/doctor.ts'
import { checkKafka } from '../../extensions/kafka/commands/doctor.ts'
import { checkSharding } from '../../extensions/sharding/commands/doctor.ts'

/** The age at which a running service also reports a transaction. */
const TRANSACTION_AGE_MS_MAX = 60_000

const COLORS = { pass: 'green', fail: 'red', unknown: 'yellow' } as const

/** Prints the results. The exit code is 1 if a check failed or, with `strict`, is unknown. */
export async function runDoctor(
  folder: string,
  options: {
    readonly json?: boolean
    readonly strict?: boolean
    readonly instances: string
    readonly poolerMaxClients?: string
  },
): Promise<void> {
  if (!/^[1-9]\d{0,3}$/.test(options.instances)) {
    throw new HoldfastError('HF_USAGE', {
      detail: '--instances must be an integer from 1 to 9999',
      fix: 'Pass the most instances of each service that run at the same time.',
    })
  }
  const instances = Number(options.instances)
  const poolerMaxClients = parseMaxClients(options.poolerMaxClients)
  const checks = await diagnose(await loadOrReadSystem(folder), process.env, {
    instances,
    poolerMaxClients,
  })
  const count = (status: Verdict['status']): number =>
    checks.filter((each) => each.status === status).length
  const summary = { pass: count('pass'), fail: count('fail'), unknown: count('unknown') }
  const ok = summary.fail === 0 && (options.strict !== true || summary.unknown === 0)
  if (!ok) process.exitCode = 1
  if (options.json) return printJson({ ok, summary, checks })
  const width = Math.max(...checks.map(({ subject }) => subject.length))
  for (const result of checks) {
    const { status, subject, check, detail } = result
    const label = paint(COLORS[status], status.padEnd(7))
    print(`${label}  ${subject.padEnd(width)}  ${check.padEnd(17)}  ${escapeText(detail)}`)
    if (result.status !== 'pass') print(`         fix: ${escapeText(result.fix)}`)
  }
  print(`\n${summary.pass} passed, ${summary.fail} failed, ${summary.unknown} unknown`)
}

/**
 * Runs all checks that apply to the services in `HOLDFAST_SERVICES`.
 *
 * @throws HF_CONFIG_INVALID (effect none) if the environment is invalid.
 */
export async function diagnose(
  system: System,
  environment: Readonly<Record<string, string | undefined>>,
  overrides: Partial<
    Pick<Deployment, 'instances' | 'poolerMaxClients' | 'clock' | 'transactionAgeMsMax'>
  > = {},
): Promise<readonly CheckResult[]> {
  const config = projectConfig(system, environment)
  const deployment: Deployment = {
    system,
    config,
    nodeEnv: environment['NODE_ENV'],
    instances: 1,
    clock: nodeClock,
    transactionAgeMsMax: TRANSACTION_AGE_MS_MAX,
    ...overrides,
  }
  const { services: names, etcd, kafka } = config
  const services = system.services.filter(({ name }) => names.includes(name))
  const databases = checkDatabases(services, deployment)
  const others = names.map((name) =>
    runCheck('certificate', name, () => checkCertificate(name, deployment)),
  )
  for (const service of services.filter((each) => listDirectTargets(system, each).length > 0))
    others.push(runCheck('addresses', service.name, () => checkAddresses(service, system, config)))
  if (etcd !== undefined) others.push(runCheck('etcd-quorum', 'etcd', () => checkEtcd(etcd)))
  if (kafka !== undefined)
    others.push(...services.flatMap((each) => checkKafka(system, each, kafka)))
  const sharding = await Promise.all(services.map((service) => checkSharding(service, config)))
  const results = [...(await databases), ...sharding.flat(), ...(await Promise.all(others))]
  const positionOf = ({ subject }: CheckResult): number =>
    names.indexOf(subject.split('/')[0] ?? '')
  return results.toSorted((a, b) => positionOf(a) - positionOf(b))
}

async function checkCertificate(name: string, { config, nodeEnv }: Deployment): Promise<Verdict> {
  const { security } = config
  if (security.kind === 'mesh')
    return unknown('the service mesh holds the certificates', "Use the mesh's own tools.")
  try {
    if (security.kind === 'tls')
      return pass(`valid until ${(await inspectCertificate(security, name)).toISOString()}`)
    assertPortsAreProtected(config, nodeEnv)
    return pass(
      `none is needed, because ${config.opensInternalPorts ? 'this configuration allows plain text' : 'no internal port is opened'}`,
    )
  } catch (error) {
    return fromError(error, 'fail')
  }
}

function parseMaxClients(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (/^[1-9]\d{0,6}$/.test(text)) return Number(text)
  throw new HoldfastError('HF_USAGE', {
    detail: '--pooler-max-clients must be an integer from 1 to 9999999',
    fix: "Pass the pooler's max_client_conn.",
  })
}
