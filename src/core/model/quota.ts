/**
 * A quota is a rate limit with a name, which several jobs and steps share (ADR 0138).
 */

import { assertKnownOptions, invalidDeclaration } from './options.ts'
import { findNameProblem, type Quota, type RateOptions, resolveRate } from './work-queue.ts'

/**
 * Declares a provider's quota. Pass it as the `rate` of each job and each step that calls the provider. Together, on
 * all workers, they then start at most `max` attempts in any period of the length `per`. Work that finds the quota used
 * up waits in the queue, where it holds no slot and uses no attempt.
 *
 * `maxPerKey` applies to each tenant. For a job or a workflow that has a `key`, it applies to each of a tenant's keys.
 * Both limits are from 1 to 10,000, and one of them is required. The starts are counted in a sliding window log.
 *
 * @throws HF_DECLARATION_INVALID if the name or a limit is invalid.
 * @example
 * const model = quota({ name: 'model', max: 500, maxPerKey: 20, per: '1m' })
 * const summarize = job({ name: 'summarize', rate: model, run: askModel })
 * const reply = workflow({
 *   name: 'reply',
 *   id: String,
 *   run: (w) => w.step('ask', askModel, { rate: model }),
 * })
 */
export function quota(options: RateOptions & { readonly name: string }): Quota {
  const { name, ...rate } = options
  const where = `quota '${name}'`
  assertKnownOptions(where, options, ['name', 'max', 'maxPerKey', 'per'])
  const problem = findNameProblem(name)
  if (problem !== undefined) throw invalidDeclaration(where, problem)
  return Object.freeze({ ...resolveRate(where, rate), quota: name })
}
