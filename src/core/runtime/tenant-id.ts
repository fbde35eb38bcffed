/**
 * Gives each tenant its own IDs of workflow runs, by storing them as `@<tenant>/<id>`.
 *
 * Invariants:
 *   tenant-ids-never-collide: Two stored IDs are equal only if their tenants and their IDs are equal.
 *   tenantless-work-names-no-tenant: Work without a tenant cannot name a tenant's ID, because it includes anonymous
 *     requests.
 *
 * Rejected alternative: global IDs with an owner. One tenant could then take an ID before another
 * one uses it, and could find out which IDs exist.
 */

/** Returns the form in which an ID is stored. Without a tenant, that is usually the ID itself. */
export function qualifyId(tenant: string | undefined, id: string): string {
  if (tenant === undefined && !id.startsWith('@')) return id
  return `@${(tenant ?? '').replaceAll(/[%/]/g, encodeURIComponent)}/${id}`
}

/** Returns the ID that was passed to `qualifyId`. */
export function unqualifyId(stored: string): string {
  return stored.startsWith('@') ? stored.slice(stored.indexOf('/') + 1) : stored
}

/** Quotes a stored ID in a message, such as `'o-17' (tenant acme)`. */
export function quoteStoredId(stored: string): string {
  const tenant = tenantOfId(stored)
  return `'${unqualifyId(stored)}'${tenant && ` (tenant ${tenant})`}`
}

/** Returns the arguments that select a run on the command line, such as `o-17 --tenant acme`. */
export function toIdArguments(stored: string): string {
  const tenant = tenantOfId(stored)
  return tenant === '' ? stored : `${unqualifyId(stored)} --tenant ${tenant}`
}

function tenantOfId(stored: string): string {
  // An operator can type any text as an ID, so only the two escapes of `qualifyId` are decoded.
  return /^@([^/]*)\//.exec(stored)?.[1]?.replaceAll(/%25|%2F/g, decodeURIComponent) ?? ''
}
