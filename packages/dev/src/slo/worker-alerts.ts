/**
 * The alerts that fire when no worker is left. The other alerts need a series that a worker reports, so these test for
 * the absence of one. A worker counts only while it is ready, reaches its database and runs background work.
 *
 * One Prometheus can scrape several applications. Services have names, but every application of the library calls
 * itself `worker`, so the names of its jobs identify it. Deployments of the same code differ only in the labels of
 * their targets, which the rule file cannot know, so a second rule compares them with those of the past.
 */
import { prometheusLabel, type System, WORKER } from 'holdfast/internal'
import { select } from './promql.ts'
import { type Rule, runbook } from './rule.ts'

/** Outlasts a deploy that stops the old workers first, and the failover of a database. */
const GRACE_PERIOD = '5m'

/** How long a deployment is missed after its last scrape. */
const MEMORY = '1d'

/** The labels of a target that tell deployments apart, and that a deploy does not change. */
const DEPLOYMENT_LABELS = ['cluster', 'namespace', 'job']

const NAMES_SHOWN_MAX = 3

const ALERT = 'HoldfastWorkersDown'

const DESCRIPTION =
  'Work waits, and the other alerts may not fire. The workers are down, cannot reach the database, ' +
  'or are not scraped. Run `holdfast doctor` to check the database.'

/** Returns one alert for each service, and one for a deployment that has gone while another one still works. */
export function workerAlerts({ name: system, services }: System): readonly Rule[] {
  const declared = services.map(({ name: service, jobs }) => {
    const names = system === WORKER ? jobs.map(({ name }) => name).toSorted() : []
    return names.length > 0 ? applicationAlert(names) : serviceAlert(system, service)
  })
  return [...declared, deploymentAlert(system)]
}

function serviceAlert(system: string, service: string): Rule {
  return createAlert(
    `absent(${working({ system, service })})`,
    { [prometheusLabel('system')]: system, [prometheusLabel('service')]: service },
    system === WORKER ? 'No worker is running' : `No worker of ${service} is running`,
  )
}

/** Any of the names is enough, because a deploy can add or remove a job before the rules are exported again. */
function applicationAlert(names: readonly string[]): Rule {
  const labels = { system: WORKER, service: WORKER }
  const job = prometheusLabel('job')
  const pattern = names.map((name) => name.replaceAll(/[^\w:-]/g, String.raw`\$&`)).join('|')
  const ofJobs = select('stuckJobs', labels).replace(
    /\}$/,
    () => `, ${job}=~${JSON.stringify(pattern)}}`,
  )
  const more = names.length > NAMES_SHOWN_MAX ? ', ...' : ''
  const shown = names.slice(0, NAMES_SHOWN_MAX).join(', ') + more
  return createAlert(
    `absent(${ofJobs} and ignoring (${job}) (${working(labels)}))`,
    // The label `work` keeps the alerts of two applications apart.
    { [prometheusLabel('system')]: WORKER, [prometheusLabel('service')]: WORKER, work: shown },
    `No worker runs ${shown}`,
  )
}

function deploymentAlert(system: string): Rule {
  const service = [prometheusLabel('system'), prometheusLabel('service')].join(', ')
  const deployment = [service, ...DEPLOYMENT_LABELS].join(', ')
  const past = (metric: 'databaseUp' | 'background'): string =>
    `max_over_time(${select(metric, { system })}[${MEMORY}])`
  const known = `max by (${deployment}) (${past('databaseUp')} unless ${past('background')} == 0)`
  const now = `(${working({ system })})`
  const targets = DEPLOYMENT_LABELS.map(
    (label) => `{{ with $labels.${label} }} ${label}={{ . }}{{ end }}`,
  )
  return createAlert(
    // If no deployment works, the service's own alert fires instead.
    `(${known} unless on (${deployment}) ${now}) and on (${service}) ${now}`,
    { [prometheusLabel('system')]: system },
    `No worker is left among the targets with${targets.join('')}`,
  )
}

/**
 * Returns the query for the workers that work. An application's SDK can repeat the last value of a gauge, so its
 * presence is not enough. Only services report `background`.
 */
function working(labels: { readonly system: string; readonly service?: string }): string {
  return `${select('databaseUp', labels)} == 1 unless ${select('background', labels)} == 0`
}

function createAlert(
  expr: string,
  labels: Readonly<Record<string, string>>,
  summary: string,
): Rule {
  return {
    alert: ALERT,
    expr,
    for: GRACE_PERIOD,
    labels: { severity: 'page', ...labels },
    annotations: { summary, description: DESCRIPTION, runbook: runbook('every-worker-is-down') },
  }
}
