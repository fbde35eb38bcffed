/**
 * Refuses arguments that a function would ignore. Node.js runs TypeScript without checking its types, and an ignored
 * transaction or tenant sends work to the wrong place.
 */
import { invalidDeclaration } from './options.ts'

type Refuse = (where: string, problem: string) => never

const FIX = 'Remove the surplus. Options share one object, and a transaction goes to `holdfast.in`.'

/** The most arguments that each member of `jobs` and `workflows` takes. */
const VERB_ARGUMENTS: Readonly<Record<string, number>> = {
  enqueueMany: 2,
  list: 2,
  count: 2,
  schedules: 2,
  overview: 2,
  enqueue: 3,
  start: 3,
  get: 3,
  wait: 3,
  watch: 3,
  cancel: 3,
  retry: 3,
  runNow: 3,
  dismiss: 3,
  erase: 3,
  delete: 3,
  setRate: 3,
  override: 3,
  schedule: 3,
  unschedule: 3,
  send: 5,
}

function refuseCall(where: string, problem: string): never {
  throw invalidDeclaration(where, problem, FIX)
}

/** @throws HF_DECLARATION_INVALID if `given`, the number of a call's arguments, exceeds `max`. */
export function assertNoSurplus(
  where: string,
  given: number,
  max: number,
  refuse: Refuse = refuseCall,
): void {
  if (given > max) refuse(where, `it got ${given} arguments, but takes at most ${max}`)
}

/** Makes each function of a new object check its number of arguments, if `limits` has it. Returns that object. */
export function refusingSurplus<Members extends object>(
  owner: string,
  members: Members,
  limits: Readonly<Record<string, number>> = VERB_ARGUMENTS,
  refuse?: Refuse,
): Members {
  for (const name in members) {
    const max = limits[name]
    const member = members[name]
    if (max === undefined || typeof member !== 'function') continue
    Reflect.set(members, name, (...args: unknown[]): unknown => {
      if (args.length > max) assertNoSurplus(`${owner}.${name}`, args.length, max, refuse)
      return member(...args)
    })
  }
  return members
}
