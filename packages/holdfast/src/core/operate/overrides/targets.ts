/**
 * Lists what an operator can override in a service, and what the declarations allow for each.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { type EdgeOperation, edgeOperations } from '../../../calls/model/edge.ts'
import { findExposedCommands } from '../../../services/model/exposed-commands.ts'
import type { Service } from '../../../services/model/service.ts'
import type { System } from '../../../services/model/system.ts'
import type { OverrideLimits } from '../../runtime/active-overrides.ts'

/** Something that can be overridden. */
export interface OverrideTarget {
  readonly service: string
  /** Its name in logs and traces. */
  readonly name: string
  /** `requests`, `calls`, `subscription`, or a feature's word for its work. */
  readonly kind: string
  /** The declared value of each limit that can be lowered, or `Infinity` if there is none. */
  readonly declared: Omit<OverrideLimits, 'pause'>
  readonly filters: readonly ('tenant' | 'caller')[]
  /** What the operator should expect. */
  readonly effect: string
  /** Why it cannot be overridden at all. */
  readonly refusal?: string | undefined
}

/** A target, as the core or a feature lists it. */
export type Target = Omit<OverrideTarget, 'service'>

const UNLIMITED = { concurrency: Infinity, rate: Infinity }

/** Returns the targets of a service. */
export function listOverrideTargets(
  service: Service,
  features: readonly { overrideTargets?(service: Service): readonly Target[] }[],
): readonly OverrideTarget[] {
  const filters: Target['filters'] =
    service.contract['~contract'].principal === undefined ? [] : ['tenant']
  return [
    ...requestTargets(service, filters),
    ...callTargets(service, filters),
    ...subscriptionTargets(service, filters),
    ...features.flatMap((each) => each.overrideTargets?.(service) ?? []),
  ].map((each) => Object.assign({ service: service.name }, each))
}

/** Returns the service that enforces the overrides of a target. @throws HF_USAGE if there is none. */
export function serviceOfTarget({ services }: System, target: string): Service {
  const service = services.find(({ name }) => name === target.split(/[.<>#:@]/, 1)[0])
  if (service !== undefined) return service
  throw new HoldfastError('HF_USAGE', {
    detail: `the target '${target}' does not begin with a service: ${services.map(({ name }) => name).join(', ')}`,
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

function subscriptionTargets(service: Service, filters: Target['filters']): Target[] {
  return service.subscriptions.map(({ event, concurrency = Infinity }) => {
    return {
      name: `${service.name}<${event.contract}.${event.name}`,
      kind: 'subscription',
      declared: { ...UNLIMITED, concurrency },
      filters,
      effect: `Events wait, and so do later events with the same key. If the backlog reaches its limit, ${event.contract} can no longer emit them. Work that tries then runs again, and repeats its commands that have no idempotency key.`,
      refusal:
        event.backlog.overflow === 'drop'
          ? "its backlog has `overflow: 'drop'`, so delaying its events could lose them"
          : undefined,
    }
  })
}
