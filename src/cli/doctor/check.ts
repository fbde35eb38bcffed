/**
 * The result of one check of `holdfast doctor`, and how a check is run.
 *
 * Invariants:
 *   doctor-passes-only-on-evidence: A check passes only on evidence. One that cannot finish is unknown.
 *   doctor-hides-foreign-error-text: Only the text of a `HoldfastError` is reported, because other errors may quote a
 *     secret.
 */
import { isError } from '../../core/base/errors/is-error.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { nodeTimers } from '../../core/base/world/node.ts'

/** What a check found. For an unknown result, `fix` says how to find out. */
export type Verdict =
  | { readonly status: 'pass'; readonly detail: string }
  | { readonly status: 'fail' | 'unknown'; readonly detail: string; readonly fix: string }

/** A verdict, with the name of its check and the service or component that it concerns. */
export type CheckResult = { readonly check: string; readonly subject: string } & Verdict

/** The time limit of one check. */
const CHECK_MS_MAX = 30_000

/** The time limit of one request to a server. */
export const REQUEST_MS_MAX = 10_000

/** Creates the verdict of a check that passed. */
export const pass = (detail: string): Verdict => ({ status: 'pass', detail })

/** Creates the verdict of a check that failed. */
export const fail = (detail: string, fix: string): Verdict => ({ status: 'fail', detail, fix })

/** Creates the verdict of a check that could not decide. */
export const unknown = (detail: string, fix: string): Verdict => ({
  status: 'unknown',
  detail,
  fix,
})

/** Converts an error to a verdict (doctor-hides-foreign-error-text). */
export function fromError(error: unknown, status: 'fail' | 'unknown'): Verdict {
  if (isHoldfastError(error)) return { status, detail: error.detail, fix: error.fix }
  const name = isError(error) ? error.name : 'an error'
  return { status, detail: `the check ended with ${name}`, fix: 'Run the command again.' }
}

/** Runs a check within the time limit. It never rejects. */
export async function runCheck(
  check: string,
  subject: string,
  run: () => Verdict | Promise<Verdict>,
): Promise<CheckResult> {
  const timeout = Promise.withResolvers<Verdict>()
  const cancel = nodeTimers.after(CHECK_MS_MAX, () =>
    timeout.resolve(
      unknown(`no result within ${CHECK_MS_MAX} ms`, 'Check the load of the server.'),
    ),
  )
  try {
    return { check, subject, ...(await Promise.race([run(), timeout.promise])) }
  } catch (error) {
    return { check, subject, ...fromError(error, 'unknown') }
  } finally {
    cancel()
  }
}
