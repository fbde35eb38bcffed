/** Installs the groups of packages that `npm ci` leaves out. */

/** The name of a group. */
export type PackageGroup = 'build' | 'libraries' | 'lint' | 'site' | 'release'

/** The root still installs every group. */
export function installPackages(_groups: readonly PackageGroup[]): void {}
