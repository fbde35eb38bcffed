/**
 * The part of its services' work that a process does.
 *
 * The relay runs in every role, because every role emits events, and the limits on their backlog rely
 * on its measurements.
 */

/** The value of `HOLDFAST_ROLE`. */
export type Role = 'all' | 'requests' | 'background' | { readonly jobs: readonly string[] }

/** True if the process serves public routes, and the calls and events of other processes. */
export function servesRequests(role: Role = 'all'): boolean {
  return role === 'all' || role === 'requests'
}

/** True if the process runs every kind of background work. */
export function runsBackground(role: Role = 'all'): boolean {
  return role === 'all' || role === 'background'
}

/** True if the process runs this job and its schedules. */
export function runsJob(role: Role | undefined, name: string): boolean {
  return typeof role === 'object' ? role.jobs.includes(name) : runsBackground(role)
}
