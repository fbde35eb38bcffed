/**
 * Divides a workload into groups of identical processes: the service itself, and its `workers`.
 */
import { invalidSettings } from './settings.ts'
import { toDnsLabel, type Workload } from './workloads.ts'

/** One Deployment, or one Compose service. */
export interface ProcessGroup {
  readonly name: string
  readonly isWorker: boolean
  /** The workload, with the settings of this group. */
  readonly workload: Workload
}

/** Lists the groups. Together they do all of the service's work. @throws HF_USAGE (effect none) */
export function listProcessGroups(workload: Workload): readonly ProcessGroup[] {
  const { name, service, settings } = workload
  const workers = Object.entries(settings.workers ?? {})
  const withRole = (role: string, own = {}): Workload => ({
    ...workload,
    settings: {
      ...settings,
      ...own,
      environment: { ...settings.environment, HOLDFAST_ROLE: role },
    },
  })
  const hasBackground = workers.some(([, { jobs }]) => jobs === undefined)
  const known = service.jobs.map((job) => job.name)
  return [
    { name, isWorker: false, workload: hasBackground ? withRole('requests') : workload },
    ...workers.map(([worker, { jobs, ...own }]) => {
      if (jobs?.some((job) => !known.includes(job)))
        throw invalidSettings(
          `services.${service.name}.workers.${worker}.jobs has an unknown job (valid: ${known.join(', ') || 'none'})`,
        )
      const role = jobs === undefined ? 'background' : `jobs:${jobs.join(',')}`
      return {
        name: toDnsLabel(`${name}-${worker}`),
        isWorker: true,
        workload: withRole(role, own),
      }
    }),
  ]
}
