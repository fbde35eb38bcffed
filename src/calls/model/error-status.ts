/**
 * The mapping between HTTP statuses and the business errors of a contract.
 */

/** For each business error, the status or statuses with which a route reports it. */
export type ErrorStatus<Name extends string = string> = [Name] extends [never]
  ? never
  : { readonly [K in Name]?: number | readonly number[] }

/**
 * Returns what is wrong with the `http.errorStatus` of an operation, or `undefined` if it is valid.
 */
export function checkErrorStatus(errorStatus: ErrorStatus, refuses: object): string | undefined {
  for (const [name, given] of Object.entries(errorStatus)) {
    if (!Object.hasOwn(refuses, name))
      return `http.errorStatus names '${name}', which is not declared in \`refuses\``
    const statuses = [given].flat()
    if (statuses.length === 0 || !statuses.every(isMappable))
      return `http.errorStatus.${name} must be one or more 2xx, 4xx or 5xx statuses, not [${statuses.join(', ')}]`
  }
  return undefined
}

function isMappable(status: number | undefined): boolean {
  return typeof status === 'number' && /^[245]\d\d$/.test(String(status))
}
