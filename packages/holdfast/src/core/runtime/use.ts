/**
 * Provides `use` for the contexts of handlers.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Dependency, Use } from '../model/dependency.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'

/** Returns the `use` function of a running service. */
export function useOf({ use }: Pick<ServiceContext, 'use'>): Use {
  return use ?? throwUnlisted
}

/** @throws HF_DECLARATION_INVALID, because the service does not list the dependency. */
export function throwUnlisted({ name }: Dependency): never {
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `the dependency '${name}' is used, but the service does not list it`,
    fix: 'Add it to the `dependencies` of the service.',
  })
}
