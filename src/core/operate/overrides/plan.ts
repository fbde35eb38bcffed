/**
 * Decides which stored overrides of one selector a request changes. It does no I/O.
 *
 * A selector can have several overrides, each with its own `part`, author and expiry. All of them apply, so the lowest
 * value of a limit wins. Readers need no further rule, and those of version 0.4 enforce the same.
 *
 * Invariants:
 *   changes-touch-only-named-limits: A request changes only the limits that it names.
 *   expiry-removes-only-its-override: A temporary override never changes a lasting one. It also keeps a temporary
 *     limit that outlasts it, unless it raises that limit.
 *   lasting-overrides-keep-temporary-ones: A lasting override changes only the earlier lasting one, so a restart of the
 *     application does not end what an operator has set during an incident.
 *   lasting-parts-have-no-number: Version 0.4 can clear only `pause` and `limits`, so a lasting override is stored
 *     there, and so is a temporary one if that part is free.
 */
import {
  type OperatorOverride,
  type OverrideLimits,
  type OverridePart,
  partOf,
} from '../../runtime/active-overrides.ts'
import { NO_EXPIRY_MS } from './store.ts'

/** One thing that an override can restrict. */
export type LimitName = keyof OverrideLimits

/** The limits of each part. */
export const LIMITS_OF_PART: Readonly<Record<OverridePart, readonly LimitName[]>> = {
  pause: ['pause'],
  limits: ['concurrency', 'rate', 'attempts', 'deadlineMs'],
}

/** Every `LimitName`. */
export const ALL_LIMITS: readonly LimitName[] = Object.values(LIMITS_OF_PART).flat()

/** The new state of one part. One without limits is cleared. */
export type PartChange = Pick<OperatorOverride, 'limits' | 'endsAtMs'> & {
  readonly part: Exclude<OperatorOverride['part'], undefined>
  /** The override that continues in this part, whose author and reason it keeps. */
  readonly continued?: OperatorOverride
}

/** True if an override applies until it is cleared. */
export const isLasting = ({ endsAtMs }: Pick<OperatorOverride, 'endsAtMs'>): boolean =>
  endsAtMs === NO_EXPIRY_MS

/** Returns the names of the limits that have a value. */
export const namesOf = (limits: OverrideLimits): LimitName[] =>
  ALL_LIMITS.filter((name) => limits[name] !== undefined)

/** Returns those of the overrides that have any of these limits. */
export function filterByLimits(
  overrides: readonly OperatorOverride[],
  names: readonly LimitName[],
): OperatorOverride[] {
  return overrides.filter(({ limits }) => names.some((name) => limits[name] !== undefined))
}

/** Returns the limits without those that are named. */
export function omitLimits(limits: OverrideLimits, names: readonly LimitName[]): OverrideLimits {
  const kept = namesOf(limits).filter((name) => !names.includes(name))
  return Object.fromEntries(kept.map((name) => [name, limits[name]]))
}

/** Removes some limits from the overrides that have them. Their other limits continue. */
export function planRemoval(
  overrides: readonly OperatorOverride[],
  names: readonly LimitName[],
): PartChange[] {
  return filterByLimits(overrides, names).map((each) => {
    const [part, limits] = [each.part ?? null, omitLimits(each.limits, names)]
    if (namesOf(limits).length === 0) return { part, limits, endsAtMs: 0 }
    return { part, limits, endsAtMs: each.endsAtMs, continued: each }
  })
}

/** Sets a pause or some limits beside the overrides that are in force. The first change is the new override. */
export function planOverride(
  inForce: readonly OperatorOverride[],
  limits: OverrideLimits,
  endsAtMs: number,
): PartChange[] {
  return isLasting({ endsAtMs })
    ? planLasting(inForce, limits)
    : planTemporary(inForce, limits, endsAtMs)
}

/** Like `planOverride` without an expiry. It also removes the limits in `removed` from all overrides. */
export function planLasting(
  inForce: readonly OperatorOverride[],
  limits: OverrideLimits,
  removed: readonly LimitName[] = [],
): PartChange[] {
  const part = partOf(limits)
  const current = inForce.find((each) => each.part === part)
  const others = planRemoval(
    inForce.filter((each) => each !== current),
    removed,
  )
  const lasting = { part, limits, endsAtMs: NO_EXPIRY_MS }
  if (current === undefined) return [lasting, ...others]
  if (isLasting(current)) {
    const kept = omitLimits(current.limits, [...removed, ...namesOf(limits)])
    return [{ ...lasting, limits: { ...limits, ...kept } }, ...others]
  }
  // The temporary override moves to another part (lasting-parts-have-no-number).
  const moved = {
    part: findFreePart(part, inForce),
    limits: omitLimits(current.limits, removed),
    endsAtMs: current.endsAtMs,
    continued: current,
  }
  return namesOf(moved.limits).length === 0 ? [lasting, ...others] : [lasting, moved, ...others]
}

function planTemporary(
  inForce: readonly OperatorOverride[],
  limits: OverrideLimits,
  endsAtMs: number,
): PartChange[] {
  const replacements = inForce
    .filter((old) => !isLasting(old))
    .flatMap((old) => {
      const isReplaced = (name: LimitName): boolean =>
        old.endsAtMs <= endsAtMs || Number(limits[name]) > Number(old.limits[name])
      return planRemoval([old], namesOf(limits).filter(isReplaced))
    })
  const remaining = inForce.filter(
    (old) => !replacements.some(({ part, continued }) => part === old.part && !continued),
  )
  const part = findFreePart(partOf(limits), remaining)
  return [{ part, limits, endsAtMs }, ...replacements.filter((each) => each.part !== part)]
}

/** Takes the lowest number, because readers load the last change of every part that has been used. */
function findFreePart(
  part: OverridePart,
  inForce: readonly OperatorOverride[],
): PartChange['part'] {
  const taken = new Set(inForce.map((each) => each.part))
  if (!taken.has(part)) return part
  let number = 2
  while (taken.has(`${part}:${number}`)) number += 1
  return `${part}:${number}`
}
