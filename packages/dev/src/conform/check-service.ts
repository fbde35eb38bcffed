/**
 * Runs every rule for every operation and subscription of a service.
 *
 * Invariants:
 *   every-rule-has-a-result: Every rule that applies has a result, also if its operation has no probe.
 *   passing-needs-complete-evidence: A rule passes only if all of its responses arrived and all of its effects were
 *     counted.
 *   valid-request-comes-first: No other rule runs unless a valid request succeeds. A service that rejects everything
 *     would otherwise pass the rules about rejections.
 */
import { HoldfastError, isForeign, type Operation } from 'holdfast/internal'
import { callersOf, operationsOf } from './messages.ts'
import { nameOf, type Probe } from './probe.ts'
import { type Rule, rulesFor } from './rules.ts'
import { NotObserved, type Target, Violation } from './target.ts'
import { Trial } from './trial.ts'

interface Verdict {
  readonly status: 'passed' | 'failed' | 'not-observed' | 'skipped'
  /** Why the rule did not pass. */
  readonly detail?: string
}

/** The result of one rule for one operation. */
export interface RuleResult extends Verdict {
  readonly operation: string
  readonly rule: string
}

/**
 * Yields the results of one operation at a time. `skip` names rules, operations, or pairs such as
 * `orders.place:reused-key`.
 *
 * @throws HF_USAGE if a probe or an entry of `skip` does not belong to the service.
 */
export async function* checkService(
  target: Target,
  probes: readonly Probe[],
  skip: readonly string[] = [],
): AsyncGenerator<RuleResult> {
  const operations = listProbeable(target)
  assertKnown(target, operations, probes, skip)
  for (const each of operations) {
    const operation = nameOf(each)
    const probe = probes
      .map((one) => one['~probe'])
      .find((one) => nameOf(one.operation) === operation)
    let check: Checker | undefined
    for (const [rule, run] of Object.entries(rulesFor(target, each))) {
      if (selectorsOf(operation, rule).some((selector) => skip.includes(selector))) {
        yield { operation, rule, status: 'skipped', detail: 'named in --skip' }
        continue
      }
      check ??= await createChecker(target, each, probe)
      yield { operation, rule, ...(await check(rule, run)) }
    }
  }
}

type Checker = (name: string, rule: Rule) => Promise<Verdict>

async function createChecker(
  target: Target,
  operation: Operation,
  probe: Probe['~probe'] | undefined,
): Promise<Checker> {
  if (probe === undefined) {
    return async () =>
      callersOf(target, operation).length === 0
        ? { status: 'skipped', detail: 'no service or client declares an edge to it' }
        : {
            status: 'not-observed',
            detail: `export a \`probe\` of it from ${target.service}.conform.ts`,
          }
  }
  const baseline = await judge(async () => {
    const trial = await Trial.start(target, probe)
    await trial.succeed(await trial.request())
  })
  if (baseline.status !== 'passed')
    return async (name) => (name === 'success' ? baseline : { ...baseline, status: 'not-observed' })
  let step: number | undefined
  const calibration = await judge(async () => {
    if (operation.kind !== 'query') step = await (await Trial.start(target, probe)).calibrate()
  })
  return async (_name, rule) =>
    judge(async () => {
      // Even without a measure, a wrong response fails the rule.
      const trial = await Trial.start(target, probe, step)
      await rule(trial)
      if (trial.isBlind) throw new NotObserved(`effects cannot be counted: ${calibration.detail}`)
    })
}

async function judge(run: () => Promise<void>): Promise<Verdict> {
  try {
    await run()
    return { status: 'passed' }
  } catch (error) {
    if (error instanceof Violation) return { status: 'failed', detail: error.message }
    if (error instanceof NotObserved) return { status: 'not-observed', detail: error.message }
    throw error
  }
}

function listProbeable(target: Target): readonly Operation[] {
  const { services, external } = target.system
  const own = [...services, ...external.filter(isForeign)].find(
    ({ name }) => name === target.service,
  )
  if (own === undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `'${target.service}' is not a service of the system`,
      fix: 'Name the file SERVICE.conform.ts, after a `service` or a `foreignService`.',
    })
  }
  return [
    ...operationsOf(target).filter(
      (each) => each.kind === 'query' || (each.kind === 'command' && !each.compensates),
    ),
    // The messages of a Kafka topic do not arrive by the wire protocol.
    ...own.subscriptions.map(({ event }) => event).filter(({ topic }) => topic === undefined),
  ]
}

function selectorsOf(operation: string, rule: string): readonly string[] {
  return [operation, rule, `${operation}:${rule}`]
}

function assertKnown(
  target: Target,
  operations: readonly Operation[],
  probes: readonly Probe[],
  skip: readonly string[],
): void {
  const unprobed = new Set(operations.map(nameOf))
  for (const name of probes.map((each) => nameOf(each['~probe'].operation))) {
    if (unprobed.delete(name)) continue
    throw new HoldfastError('HF_USAGE', {
      detail: `a probe of ${name} would not be used`,
      fix: `Export at most one probe for each of: ${operations.map(nameOf).join(', ')}.`,
    })
  }
  const selectors = operations.flatMap((each) =>
    Object.keys(rulesFor(target, each)).flatMap((rule) => selectorsOf(nameOf(each), rule)),
  )
  const unknown = skip.find((each) => !selectors.includes(each))
  if (unknown === undefined) return
  throw new HoldfastError('HF_USAGE', {
    detail: `--skip ${unknown} matches no rule of '${target.service}'`,
    fix: 'Name a rule, an operation, or both as in orders.place:reused-key.',
  })
}
