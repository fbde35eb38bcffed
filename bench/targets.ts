/** The performance targets. Each is a ratio within one run, because an absolute time would depend on the machine. */
import type { Target } from './method/page.ts'

type Options = Partial<Pick<Target, 'metric' | 'subject'>>

/** By default, a target bounds the `rate` of the subject `holdfast`. `against` is `'best peer'` or a subject. */
function target(
  benchmark: string,
  description: string,
  against: string,
  bound: Target['bound'],
  { metric = 'rate', subject = 'holdfast' }: Options = {},
): Target {
  const reference = against === 'best peer' ? against : { subject: against }
  return {
    benchmark,
    description: `${description}, against ${against === 'best peer' ? 'the best peer' : `\`${against}\``}`,
    metric,
    subject,
    reference,
    bound,
  }
}

const START = { metric: 'p50Ms' }
const LOCAL_STEPS = { metric: 'localRate' }

/** The targets, in the order in which `targets.md` lists them. */
export const targets: readonly Target[] = [
  ...['drain'].flatMap((benchmark) => [
    target(benchmark, 'Rate', 'best peer', { atLeast: 0.6 }),
    target(benchmark, 'Rate', 'bullmq', { atLeast: 1.5 }),
  ]),
  target('drain-write', 'Rate', 'best peer', { atLeast: 0.45 }),
  target('job-latency', 'Median time to start', 'best peer', { atMost: 1.3 }, START),
  target('workflows', 'Rate of local steps', 'dbos', { atLeast: 2 }, LOCAL_STEPS),
  target('workflows', 'Rate of local steps', 'restate', { atLeast: 1 }, LOCAL_STEPS),
  target('workflows', 'Rate of local steps', 'openworkflow', { atLeast: 1 }, LOCAL_STEPS),
  ...['key per job', 'tenant per job'].map((kind) =>
    target(
      'job-workers',
      'Rate of 12 workers',
      `${kind}, 1`,
      { atLeast: 8 },
      { subject: `${kind}, 12` },
    ),
  ),
]
