/**
 * Explains an edge: lists the client and server stages that a call passes through, with each
 * setting and its source.
 *
 * The values come from the policy that is enforced, and the stages come from the lists that are
 * executed, so an explanation cannot be out of date.
 */
import type { EdgeOperation } from '../../calls/model/edge.ts'
import { firstAttemptLimitMs, type PolicySource } from '../../calls/model/policy.ts'
import type { Service } from '../model/service.ts'
import { serverStages } from './server-pipeline.ts'
import { clientStages } from '../../calls/client/client-pipeline.ts'
import { readPath } from '../../calls/client/classify-http-error.ts'

/**
 * One setting of a policy. `from` is its source, where `fixed` means that it cannot be configured.
 */
export interface ExplainedNumber {
  readonly name: string
  readonly value: string | number | boolean
  readonly from: PolicySource | 'service' | 'default' | 'fixed'
}

/** One stage and its settings. */
export interface ExplainedStage {
  readonly name: string
  readonly why: string
  /** False if the operation does not use this stage, for example because it declares no cache. */
  readonly isActive: boolean
  readonly numbers: readonly ExplainedNumber[]
}

/** The paths in the policy that hold the settings of each stage, by stage name. */
const POLICY_PATHS: Readonly<Record<string, readonly string[]>> = {
  fallback: ['fallback'],
  deadline: ['deadlineMs'],
  cache: ['cache'],
  attempts: ['attemptsMax', 'edge.firstAttemptMs', 'edge.budget', 'hedge'],
  'retry-after': ['edge.retryAfter'],
  breaker: ['breaker'],
  bulkhead: ['edge.bulkhead'],
  endpoint: ['edge.endpoints'],
  headers: ['edge.criticality'],
}

/** Returns the client stages of one operation on its edge, outermost first. */
export function explain(
  { policy }: Pick<EdgeOperation, 'policy'>,
  { isExternal }: { readonly isExternal: boolean } = { isExternal: false },
): readonly ExplainedStage[] {
  const unused = [
    ...(firstAttemptLimitMs(policy, isExternal) === undefined ? [] : ['firstAttemptRatio']),
    ...(isExternal ? ['slowCallRatio'] : []),
  ]
  return clientStages.map(({ name, why, fixed }) => {
    if (name === 'external request') return { name, why, isActive: isExternal, numbers: [] }
    const [first, ...more] = POLICY_PATHS[name] ?? []
    if (first === undefined) return { name, why, isActive: true, numbers: fixedNumbers(fixed) }
    const isActive = valueAt(policy, first) !== undefined || name === 'headers'
    const numbers = [first, ...more].flatMap((path) => numbersAt(path, valueAt(policy, path)))
    const from = (path: string): ExplainedNumber['from'] => policy.declared[path] ?? 'default'
    const explained = numbers.map((each) => ({ ...each, from: from(each.name) }))
    const constants = fixedNumbers(fixed).filter((each) => !unused.includes(each.name))
    return { name, why, isActive, numbers: isActive ? [...explained, ...constants] : [] }
  })
}

/** Returns the server stages of a service, outermost first. */
export function explainServer({
  quota,
  declared: declaredPaths,
  authenticators = [],
  contract,
  tenancy,
}: Pick<Service, 'quota' | 'declared'> &
  Partial<Pick<Service, 'authenticators' | 'contract' | 'tenancy'>>): readonly ExplainedStage[] {
  const from = (name: string) =>
    declaredPaths.includes(name) ? ('service' as const) : ('default' as const)
  const declared = numbersAt('quota', quota).map((each) => ({ ...each, from: from(each.name) }))
  const inactive = [
    ...(quota === undefined ? ['quota', 'response headers'] : []),
    ...(authenticators.length === 0 ? ['credentials'] : []),
    ...(authenticators.length === 0 && tenancy?.webhooks === undefined ? ['authorize'] : []),
    ...(authenticators.length === 0 || quota === undefined ? ['deferred quota'] : []),
    ...(contract?.['~contract'].principal === undefined ? ['authenticate'] : []),
    ...(quota?.scope === 'global' ? [] : ['shared quota']),
  ]
  return serverStages.map(({ name, why, fixed }) => {
    const isActive = !inactive.includes(name)
    const numbers = name === 'quota' ? declared : fixedNumbers(fixed)
    return { name, why, isActive, numbers: isActive ? numbers : [] }
  })
}

function fixedNumbers(fixed: Readonly<Record<string, number>> = {}): readonly ExplainedNumber[] {
  return Object.entries(fixed).map(([name, value]) => ({ name, value, from: 'fixed' }))
}

type PolicyValue = Omit<ExplainedNumber, 'from'>

function numbersAt(path: string, value: unknown): readonly PolicyValue[] {
  if (typeof value === 'number' || typeof value === 'string') return [{ name: path, value }]
  if (typeof value === 'function') return [{ name: path, value: true }]
  if (path === 'fallback') return value === undefined ? [] : [{ name: path, value: true }]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([name, inner]) => numbersAt(`${path}.${name}`, inner))
}

function valueAt(value: unknown, path: string): unknown {
  return readPath(value, ...path.split('.'))
}
