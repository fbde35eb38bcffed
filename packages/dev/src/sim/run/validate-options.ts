/**
 * Rejects unknown option names and fault kinds in a scenario.
 *
 * A check under a misspelled option would never run, and a misspelled fault would never be
 * injected. Either would make the simulation pass. Types catch these mistakes in an editor, but
 * Node.js strips types without checking them.
 */
import { HoldfastError } from 'holdfast/internal'
import { FAULT_KINDS } from '../kernel/faults/fault.ts'
import type { SimulateOptionsWithEngine } from './options.ts'

/** All option names, with those of a scenario first. The type ensures that the list is complete. */
const OPTIONS: Readonly<
  Record<
    Exclude<
      keyof SimulateOptionsWithEngine,
      | 'isSerial'
      | 'startsOnPrevious'
      | 'onRun'
      | 'driver'
      | 'signal'
      | 'connectionsMax'
      | 'rebuildsProjections'
    >,
    true
  >
> = {
  flows: true,
  vendors: true,
  workload: true,
  always: true,
  finally: true,
  eventually: true,
  sometimes: true,
  allow: true,
  database: true,
  faults: true,
  faultDuration: true,
  recoveryTimeout: true,
  skipIdleTime: true,
  maxTimerWaits: true,
  stubs: true,
  environment: true,
  replacements: true,
  programs: true,
  hosts: true,
  modules: true,
  instances: true,
  cpu: true,
  standby: true,
  replicas: true,
  replicaCount: true,
  broker: true,
  isolatedPackages: true,
  previousVersion: true,
  access: true,
  seeds: true,
  onlyFaults: true,
  plan: true,
  onlyClients: true,
  operationsMax: true,
  untilMs: true,
  onTelemetry: true,
  onSpan: true,
  onLog: true,
  keepTrace: true,
  postgres: true,
}

/** Rejects unknown options and fault kinds. @throws HF_CONFIG_INVALID (effect none) */
export function validateScenario(
  scenario: object & {
    readonly faults?: readonly string[]
    readonly database?: string
    readonly skipIdleTime?: unknown
    readonly maxTimerWaits?: unknown
  },
): void {
  assertKnown('simulation option', Object.keys(scenario), Object.keys(OPTIONS))
  assertKnown('database', [scenario.database ?? 'pglite'], ['pglite', 'postgres'])
  assertKnown('fault kind', scenario.faults ?? [], FAULT_KINDS)
  const { skipIdleTime = true, maxTimerWaits = 0 } = scenario
  if (typeof skipIdleTime !== 'boolean') throw invalid('skipIdleTime', 'a boolean', skipIdleTime)
  if (!Number.isInteger(maxTimerWaits) || Number(maxTimerWaits) < 0)
    throw invalid('maxTimerWaits', 'an integer of at least 0', maxTimerWaits)
}

function invalid(option: string, expected: string, value: unknown): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${option} must be ${expected}; got ${String(value)}`,
    fix: 'Correct the value or remove the option.',
  })
}

function assertKnown(category: string, given: readonly string[], known: readonly string[]): void {
  const unknown = given.find((name) => !known.includes(name))
  if (unknown === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `unknown ${category} '${unknown}'; valid names are ${known.join(', ')}`,
    fix: 'Correct the spelling or remove it.',
  })
}
