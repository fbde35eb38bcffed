/**
 * Provides `use` for the contexts of handlers.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Dependency, Use } from '../model/dependency.ts'
import type { Runtime } from './runtime.ts'

/** Returns the `use` function of a running service. */
export function useOf({ use }: Pick<Runtime, 'use'>): Use {
  return use ?? throwUnlisted
}

/** @throws HF_DECLARATION_INVALID, because the service does not list the dependency. */
export function throwUnlisted({ name }: Dependency): never {
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `the dependency '${name}' is used, but it is not listed`,
    fix: 'Add it to `dependencies`.',
  })
}
