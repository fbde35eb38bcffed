/**
 * Checks that a service has an address for everything that it calls. Without one, the service still
 * starts and is ready, and only its calls fail.
 */
import { type Config, toEnvName } from '../../services/config/config.ts'
import { listDirectTargets, type System } from '../../services/model/system.ts'
import type { Service } from '../../services/model/service.ts'
import { fail, pass, type Verdict } from './check.ts'

/** Reads only the configuration, and sends no request. */
export function checkAddresses(service: Service, system: System, config: Config): Verdict {
  const hasAddress = (target: string): boolean =>
    config.endpoints.has(target) || config.services.includes(target)
  const targets = listDirectTargets(system, service)
  const missing = targets.filter((target) => !hasAddress(target))
  if (missing.length === 0) return pass(`configured for ${targets.join(', ')}`)
  const variables = missing.map((target) => `HOLDFAST_URL_${toEnvName(target)}`)
  return fail(`no address for ${missing.join(', ')}`, `Set ${variables.join(' and ')}.`)
}
