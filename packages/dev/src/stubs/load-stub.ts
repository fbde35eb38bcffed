/**
 * Loads the stub that an external service declares.
 */
import { type ExternalService, HoldfastError, importOptional } from 'holdfast/internal'
import { isStub, serviceOf, type Stub } from './stub.ts'

/**
 * Imports the declared module and returns its stub, or `undefined` if no module is declared.
 *
 * @throws HF_CONFIG_INVALID if the module fails to load or does not export exactly one such stub.
 */
export async function loadStub({ name, stub: url }: ExternalService): Promise<Stub | undefined> {
  if (url === undefined) return undefined
  const exported = await importOptional<object>(url.href).catch((cause: unknown) => {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the stub of '${name}' could not be loaded from ${url.href}: ${String(cause)}`,
      fix: 'Correct the module, or its URL in `external`.',
      cause,
    })
  })
  const stubs = new Set(Object.values(exported).filter(isStub))
  const matching = [...stubs].filter((each) => serviceOf(each) === name)
  if (matching.length === 1) return matching[0]
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${url.href} exports ${matching.length} stubs of '${name}', but it must export one`,
    fix: `Export the result of \`stub(${name}, { handlers })\` from 'holdfast-dev/testing' (docs/services/stubs.md).`,
  })
}
