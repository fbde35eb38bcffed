/**
 * What an operator can override in a service, besides its jobs and subscriptions: its requests and its calls.
 */
import type { System } from '../model/system.ts'
import type { Service } from '../model/service.ts'
import type { OtherTargets, Target } from '../../core/runtime/override-target.ts'
import { tenantFilterOf, UNLIMITED } from '../../core/operate/overrides/targets.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { findExposedCommands } from '../model/exposed-commands.ts'
import { type EdgeOperation, edgeOperations } from '../../calls/model/edge.ts'

/** Returns the value of `Work.otherTargets`. */
export function listOtherTargets(system: System, service: Service): OtherTargets {
  const filters = tenantFilterOf(service.contract)
  return {
    targets: [...requestTargets(service, filters), ...callTargets(service, filters)],
    subscriptionNames: system.services.flatMap(({ name, subscriptions }) =>
      subscriptions.map(({ event }) => `${name}<${event.contract}.${event.name}`),
    ),
    callers: [...system.services, ...system.clients].map(({ name }) => name),
    describeExposure: (target) => describeExposure(system, target),
  }
}

/** Returns the service that enforces the overrides of a target. @throws HF_USAGE if there is none. */
export function serviceOfTarget({ services }: System, target: string): Service {
  const service = services.find(({ name }) => name === target.split(/[.<>#:@]/, 1)[0])
  if (service !== undefined) return service
  throw new HoldfastError('HF_USAGE', {
    detail: `the target '${target}' is not the name of a job, a workflow or a schedule, and does not begin with ${services.map(({ name }) => `'${name}'`).join(' or ')}`,
    fix: 'Run `holdfast overrides targets`. Quote a target in the shell, because it can contain < or >.',
  })
}

/** Returns the warning that an operator must confirm, if an override of the target may repeat commands. */
export function describeExposure(system: System, target: string): string | undefined {
  const edges = findExposedCommands(system, { failing: target }).map(({ edge }) => edge)
  if (edges.length === 0) return undefined
  return `work that meets this override runs again, and may repeat these commands, which have no idempotency key: ${edges.join(', ')}`
}

function requestTargets(
  { name: service, contract }: Service,
  filters: Target['filters'],
): Target[] {
  const operations = Object.values(contract['~contract'].operations).filter(
    ({ kind }) => kind !== 'event',
  )
  return [service, ...operations.map(({ name }) => `${service}.${name}`)].map((name) => ({
    name,
    kind: 'requests',
    declared: UNLIMITED,
    filters: [...filters, 'caller'],
    effect:
      "Requests over the limit are rejected and have no effect. The service's events, jobs and workflows continue.",
  }))
}

function callTargets({ name: service, uses }: Service, filters: Target['filters']): Target[] {
  const all = uses.flatMap(edgeOperations)
  return [
    ...Map.groupBy(all, ({ target }) => `${service}>${target}`),
    ...Map.groupBy(all, ({ target, operation }) => `${service}>${target}.${operation.name}`),
  ].map(([name, calls]) => {
    const highest = (select: (policy: EdgeOperation['policy']) => number): number =>
      Math.max(...calls.map(({ policy }) => select(policy)))
    const declared = {
      rate: Infinity,
      concurrency: highest(({ edge }) => edge.bulkhead.inFlightMax),
      attempts: highest(({ attemptsMax }) => attemptsMax),
      // A timeout leaves the outcome unknown, so a retry of any other command could repeat its effect.
      deadlineMs: calls.every(isIdempotent) ? highest(({ deadlineMs }) => deadlineMs) : undefined,
    }
    return { name, kind: 'calls', declared, filters, effect: describeCallEffect(calls) }
  })
}

function describeCallEffect(calls: readonly EdgeOperation[]): string {
  const required = namesOf(calls.filter(({ policy }) => policy.fallback === undefined))
  return required === ''
    ? 'Calls over the limit use their fallback.'
    : `There is no fallback for ${required}, so a request whose call is rejected fails. Events, jobs and workflows retry later, but a workflow's deadline keeps running.`
}

function namesOf(calls: readonly EdgeOperation[]): string {
  return [...new Set(calls.map(nameOf))].join(', ')
}

function nameOf({ target, operation }: EdgeOperation): string {
  return `${target}.${operation.name}`
}

function isIdempotent({ operation }: EdgeOperation): boolean {
  return operation.kind === 'query' || operation.keyed
}
