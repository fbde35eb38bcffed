/**
 * The modules of a declared service, evaluated for one process alone: what it keeps in variables is its
 * own, and gone when it crashes.
 */
import { assert, systemIn } from 'holdfast/internal'
import { importFresh } from '../patch/modules.ts'
import type { Version } from './rolling-deploy.ts'

/** The same version, from modules that nobody else has. */
export async function withOwnModules(modules: URL, { service, system }: Version): Promise<Version> {
  const own = systemIn(await importFresh(modules))
  const found = own?.services.find(({ name }) => name === service.name)
  assert(
    own !== undefined && found !== undefined,
    `${system.name} declares ${service.name} each time`,
  )
  return { system: own, service: found }
}
