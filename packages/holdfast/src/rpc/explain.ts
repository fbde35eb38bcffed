/**
 * An arrow, explained: the stages that a call over it passes on both sides, with every number and who
 * chose it.
 *
 * Promise: the numbers are read from the very policy that is enforced, and the stages from the very
 * list that is composed, so that an explanation cannot be out of date.
 */
import type { Chooser, EdgeOperation, ResolvedPolicy, Service } from '../model/index.ts'
import { incoming } from './server/server-pipeline.ts'
import { outgoing } from './client/client-pipeline.ts'

/** One number of a policy. `from` says who chose it; `fixed`: it is the same for everybody. */
export interface ExplainedNumber {
  readonly name: string
  readonly value: string | number | boolean
  readonly from: Chooser | 'service' | 'default' | 'fixed'
}

/** One stage, and what stands in the policy for it. */
export interface ExplainedStage {
  readonly name: string
  readonly why: string
  /** False for what this operation does not have, such as a cache that nobody declared. */
  readonly isActive: boolean
  readonly numbers: readonly ExplainedNumber[]
}

/** Where in the policy the numbers of a stage stand. */
const places: Readonly<Record<string, readonly string[]>> = {
  fallback: ['fallback'],
  deadline: ['deadlineMs'],
  cache: ['cache'],
  attempts: ['attemptsMax', 'edge.budget', 'hedge'],
  pause: ['edge.pause'],
  breaker: ['breaker'],
  bulkhead: ['edge.bulkhead'],
  endpoint: ['edge.endpoints'],
  headers: ['edge.criticality'],
  transport: ['edge.transport'],
}

/** The stages of one operation over its edge, outermost first. */
export function explain(
  { policy: declared }: Pick<EdgeOperation, 'policy'>,
  { isForeign }: { readonly isForeign: boolean } = { isForeign: false },
): readonly ExplainedStage[] {
  const policy = isForeign ? overHttp(declared) : declared
  return outgoing.map(({ name, why, fixed }) => {
    if (name === 'external request') return { name, why, isActive: isForeign, numbers: [] }
    const [first, ...more] = places[name] ?? []
    if (first === undefined) return { name, why, isActive: true, numbers: numbersOf(fixed) }
    const isActive = at(policy, first) !== undefined || name === 'headers'
    const numbers = [first, ...more].flatMap((path) => numbersAt(path, at(policy, path)))
    const from = (path: string): ExplainedNumber['from'] => policy.declared[path] ?? 'default'
    const explained = numbers.map((each) => ({ ...each, from: from(each.name) }))
    return { name, why, isActive, numbers: isActive ? [...explained, ...numbersOf(fixed)] : [] }
  })
}

/** The hops of a request into a service, outermost first. */
export function explainIncoming({
  quota,
  declared: chosen,
  tellsTiming,
}: Pick<Service, 'quota' | 'declared' | 'tellsTiming'>): readonly ExplainedStage[] {
  const from = (name: string) =>
    chosen.includes(name) ? ('service' as const) : ('default' as const)
  const declared = numbersAt('quota', quota).map((each) => ({ ...each, from: from(each.name) }))
  const absent = [
    ...(quota === undefined ? ['quota'] : []),
    ...(quota === undefined && !tellsTiming ? ['telling'] : []),
    ...(quota?.isShared === true ? [] : ['shared quota']),
  ]
  return incoming.map(({ name, why, fixed }) => {
    const isActive = !absent.includes(name)
    const numbers = name === 'quota' ? declared : numbersOf(fixed)
    return { name, why, isActive, numbers: isActive ? numbers : [] }
  })
}

function numbersOf(fixed: Readonly<Record<string, number>> = {}): readonly ExplainedNumber[] {
  return Object.entries(fixed).map(([name, value]) => ({ name, value, from: 'fixed' }))
}

/** What is asked of a foreign service goes over HTTP, whatever the edge says. */
function overHttp(policy: ResolvedPolicy): ResolvedPolicy {
  return { ...policy, edge: { ...policy.edge, transport: 'http' } }
}

type Found = Omit<ExplainedNumber, 'from'>

function numbersAt(path: string, value: unknown): readonly Found[] {
  if (typeof value === 'number' || typeof value === 'string') return [{ name: path, value }]
  if (typeof value === 'function') return [{ name: path, value: true }]
  if (path === 'fallback') return value === undefined ? [] : [{ name: path, value: true }]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([name, inner]) => numbersAt(`${path}.${name}`, inner))
}

function at(value: unknown, path: string): unknown {
  return path
    .split('.')
    .reduce<unknown>(
      (inner, name) =>
        typeof inner === 'object' && inner !== null ? Reflect.get(inner, name) : undefined,
      value,
    )
}
