/**
 * The words that a scenario may use: what is misspelt is refused, and not left out.
 *
 * Intuition: a sentence under `settle` is never looked at, and a fault called `crashes` never strikes; both
 * look like a system in which all is well. Types say so in an editor, and Node only removes them.
 */
import { HoldfastError } from 'holdfast/internal'
import { FAULT_KINDS } from './faults/fault.ts'
import type { SimulateWith } from './options.ts'

/** Every option, those of a scenario first. By its type none is missing. */
const OPTIONS: Readonly<Record<keyof SimulateWith, true>> = {
  load: true,
  always: true,
  settled: true,
  eventually: true,
  sometimes: true,
  allow: true,
  faults: true,
  duration: true,
  calm: true,
  foreign: true,
  services: true,
  modules: true,
  instances: true,
  cpu: true,
  standby: true,
  replicas: true,
  broker: true,
  isolated: true,
  older: true,
  seeds: true,
  onlyFaults: true,
  plan: true,
  onlyClients: true,
  operationsMax: true,
  untilMs: true,
  observe: true,
  keepTrace: true,
  postgres: true,
}

/** Refuses options and kinds of fault that do not exist. @throws HF_CONFIG_INVALID (effect none) */
export function refuseMisspelt(scenario: object & { readonly faults?: readonly string[] }): void {
  refuse('option of a simulation', Object.keys(scenario), Object.keys(OPTIONS))
  refuse('kind of fault', scenario.faults ?? [], FAULT_KINDS)
}

function refuse(what: string, given: readonly string[], known: readonly string[]): void {
  const stranger = given.find((word) => !known.includes(word))
  if (stranger === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `'${stranger}' is no ${what}; there are ${known.join(', ')}`,
    fix: 'Correct the word.',
  })
}
