/**
 * The one rule for every repair (ADR 0116): work runs again only if each of its risks has been named. This file has the
 * risks of a job, and `../repairs/repair.ts` finds those of a run. The SQL refers to a row of `hf.job`.
 */
import { usageError } from '../../base/errors/error.ts'
import { IS_OUTCOME_UNKNOWN_SQL, IS_STILL_RUNNING_SQL } from '../../queue/transitions.ts'
import type { Parameters } from '../parameters.ts'
import { type Risk, RISKS } from '../../model/jobs/work-filter.ts'
import { HAS_KEY_EXPIRED_SQL } from '../../jobs/unknown-outcome.ts'

/** A risk of some work. `problem` continues a sentence whose subject is that work, and never quotes a payload. */
export interface FoundRisk {
  readonly risk: Risk
  readonly problem: string
}

/** The codes with which a function has said what happened, or has not failed by throwing. */
const NOT_THROWN = `('HF_FAIL_REQUESTED', 'HF_RETRY_REQUESTED', 'HF_ENDING_NOT_RETURNED', 'HF_JOB_INVALID')`

/** The risks that a job can have. */
const JOB_RISKS = [
  {
    risk: 'duplicate',
    problem: 'may have taken effect, and no idempotency key prevents a repeat',
    // With a `final_error`, only `onFailed` runs again, unless the repair of a parent brings a canceled job back.
    // A job that threw in its only attempt can be stored as failed instead of parked.
    sql: `${IS_OUTCOME_UNKNOWN_SQL}
      or ${HAS_KEY_EXPIRED_SQL} and (final_error is null or is_canceled)
      or status = 'failed' and failures = 1 and error_code not in ${NOT_THROWN}`,
  },
  {
    risk: 'duplicate',
    problem: 'has a function that is still running',
    sql: IS_STILL_RUNNING_SQL,
  },
  {
    risk: 'handled',
    problem:
      'has committed its `onFailed`, which is not undone and runs again after another failure',
    // A row without the mark has `setback_at` for every failure except one that `onFailed` has handled.
    sql: `status = 'failed' and (context->'isHandled' is not null or coalesce(setback_at, '-infinity') < started_at)`,
  },
  {
    risk: 'canceled',
    problem: 'is no longer wanted, because someone has asked to cancel it',
    sql: 'cancel_reason is not null or is_canceled',
  },
] as const

/** The `FoundRisk`s of a job, as a JSON array. */
export const JOB_RISKS_SQL: string = `(
  select coalesce(json_agg(json_build_object('risk', risk, 'problem', problem)), '[]')
  from (values ${JOB_RISKS.map(({ risk, problem, sql }) => `('${risk}', '${problem}', ${sql})`).join(', ')})
    as risks(risk, problem, applies)
  where applies)`

/** Returns the risks that have not been named. */
export function findUnnamed(found: readonly FoundRisk[], allow: readonly Risk[] = []): FoundRisk[] {
  return found.filter(({ risk }) => !allow.includes(risk))
}

/** Returns the SQL for a job with a risk that has not been named. */
export function hasUnnamedRiskSql(allow: readonly Risk[] = []): string {
  const conditions = JOB_RISKS.flatMap(({ risk, sql }) => (allow.includes(risk) ? [] : `(${sql})`))
  return conditions.join(' or ') || 'false'
}

/** Says why work is skipped, and how to overrule that. */
export function describeRisks(found: readonly FoundRisk[]): { problem: string; fix: string } {
  const names = RISKS.filter((name) => found.some(({ risk }) => risk === name))
  const options = names.map((name) => `--allow ${name}`).join(' ')
  const assume = names.includes('duplicate')
    ? ' To record an unknown outcome instead, ' +
      'use `--assume succeeded --result JSON` or `--assume failed`, with `--reason`.'
    : ''
  return {
    problem: found.map(({ problem }) => problem).join(', and '),
    fix: `Find out what has happened. To run it anyway, pass \`${options}\`.${assume}`,
  }
}

/** Checks the value of `allow`. */
export function checkRisks(given: unknown, invalid: (detail: string) => Error): Risk[] {
  return [given ?? []].flat().map((name: unknown) => {
    const risk = RISKS.find((each) => each === name)
    if (risk === undefined) throw invalid(`\`allow\` must name one of ${RISKS.join(', ')}`)
    return risk
  })
}

/** Returns the parameter `allow` of an operation. @throws HF_USAGE (effect none) */
export function readAllowed(parameters: Parameters): Risk[] {
  return checkRisks(parameters.raw('allow'), usageError)
}
