/**
 * Reads `HOLDFAST_ROLE`.
 */
import type { Role } from '../context/role.ts'
import type { Service } from '../model/service.ts'

const JOBS_PREFIX = 'jobs:'

/** Parses the role of a process that runs these services. */
export function readRole(text: string, services: readonly Service[], problems: string[]): Role {
  if (text === 'all' || text === 'requests' || text === 'background') return text
  if (!text.startsWith(JOBS_PREFIX)) {
    problems.push(
      `HOLDFAST_ROLE must be all, requests, background or jobs:NAME,NAME, not '${text.slice(0, 60)}'`,
    )
    return 'all'
  }
  const jobs = text
    .slice(JOBS_PREFIX.length)
    .split(',')
    .map((name) => name.trim())
  const known = services.flatMap((service) => service.jobs.map(({ name }) => name))
  const unknown = jobs.filter((name) => !known.includes(name)).map((name) => `'${name}'`)
  if (unknown.length > 0)
    problems.push(
      `HOLDFAST_ROLE contains unknown jobs: ${unknown.join(', ')}. The services in this process have: ${known.join(', ') || 'none'}`,
    )
  return { jobs }
}
