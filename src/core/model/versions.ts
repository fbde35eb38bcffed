/**
 * The versions of a payload or a stored input, and the functions that convert older ones.
 */

/**
 * For each older version that is still supported, a function that converts its payload to the next
 * version.
 */
export type Upcasters = Readonly<Record<number, (payload: unknown) => unknown>>

/**
 * Describes what is wrong with the versions of an event or a stored input, if anything. Each version from the oldest
 * supported one needs an upcaster to the next.
 */
export function checkVersions(
  version: number,
  upcast: Upcasters,
  subject: string,
): string | undefined {
  if (!Number.isInteger(version) || version < 1 || version > VERSION_MAX) {
    return `the version of ${subject} must be an integer from 1 to ${VERSION_MAX}, but is ${version}`
  }
  const upcastVersions = Object.keys(upcast).map(Number)
  const oldest = Math.min(version, ...upcastVersions)
  const missing = Array.from({ length: version - oldest }, (_, index) => oldest + index).find(
    (each) => !(each in upcast),
  )
  if (missing !== undefined)
    return `${subject} of version ${version} has no upcaster for version ${missing}. Add one to \`upcast\``
  const tooNew = upcastVersions.find((each) => each >= version)
  if (tooNew === undefined) return undefined
  return `${subject} of version ${version} has an upcaster for version ${tooNew}, which is not an older version. Remove it or increase \`version\``
}

/** The highest event version. No real schema should change this often. */
const VERSION_MAX = 1_000
