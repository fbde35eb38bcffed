/** The performance targets. Each is a ratio within one run, because an absolute time would depend on the machine. */
import type { Target } from './method/page.ts'
import { PREVIOUS } from './method/previous-release.ts'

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
const ENCRYPTED = { subject: 'holdfast, encrypted' }
const BATCH = { subject: 'holdfast, batch of 500' }

/** The same rate as the previous release, with a margin for the noise of a run. */
const NO_SLOWER = { atLeast: 0.95 }

/** What the next release must reach. These need no peer, and `--acceptance` measures only them. */
export const acceptanceTargets: readonly Target[] = [
  target('drain', 'Rate', PREVIOUS, NO_SLOWER),
  target('drain-write', 'Rate', PREVIOUS, NO_SLOWER),
  target('job-latency-delay', 'Median time to start', PREVIOUS, { atMost: 1.05 }, START),
  ...['key per job', 'tenant per job'].map((kind) =>
    target(
      'job-workers',
      `Rate of 12 workers with a ${kind}`,
      `${kind}, 1`,
      { atLeast: 8 },
      { subject: `${kind}, 12` },
    ),
  ),
  ...['job-workers-slow-commit', 'enqueue', 'enqueue-slow-commit', 'events', 'transfer'].map(
    (benchmark) => target(benchmark, 'Rate', PREVIOUS, NO_SLOWER),
  ),
  target('workflows', 'Rate of local steps', PREVIOUS, NO_SLOWER, LOCAL_STEPS),
  target('workflows', 'Rate of calls', PREVIOUS, NO_SLOWER, { metric: 'callsRate' }),
  target(
    'workflows',
    'Rate of local steps with encryption',
    'holdfast',
    { atLeast: 0.9 },
    { ...LOCAL_STEPS, ...ENCRYPTED },
  ),
  target(
    'workflows',
    'Rate of calls with encryption',
    'holdfast',
    { atLeast: 0.9 },
    { metric: 'callsRate', ...ENCRYPTED },
  ),
]

/** The targets, in the order in which `targets.md` lists them. */
export const targets: readonly Target[] = [
  ...['drain', 'drain-million'].flatMap((benchmark) => [
    target(benchmark, 'Rate', 'best peer', { atLeast: 0.6 }),
    target(benchmark, 'Rate', 'bullmq', { atLeast: 1.5 }),
  ]),
  target('drain-write', 'Rate', 'best peer', { atLeast: 0.45 }),
  target('drain-write', 'Rate', 'graphile-worker, transaction', { atLeast: 1 }),
  target('drain-write', 'Rate', 'pg-boss, transaction', { atLeast: 1 }),
  target('drain-write-one-type', 'Rate in batches', 'best peer', { atLeast: 2 }, BATCH),
  target('drain-write-one-type', 'Rate in batches', PREVIOUS, { atLeast: 8 }, BATCH),
  target(
    'drain-write-one-type',
    'Rate in batches',
    'pg-boss, shared transactions',
    { atLeast: 1 },
    BATCH,
  ),
  ...['drain-ordered', 'drain-ordered-hot-key'].map((benchmark) =>
    target(
      benchmark,
      'CPU time of an ordered job',
      'ordered events',
      { atMost: 1 },
      { metric: 'totalUs', subject: 'ordered jobs' },
    ),
  ),
  target('job-latency', 'Median time to start', 'best peer', { atMost: 1.3 }, START),
  target('drain-default', 'Rate', 'best peer', { atLeast: 1 }),
  target('drain-write-default', 'Rate', 'best peer', { atLeast: 1 }),
  target('job-latency-default', 'Median time to start', 'best peer', { atMost: 1.1 }, START),
  target('workflows', 'Rate of local steps', 'dbos', { atLeast: 2 }, LOCAL_STEPS),
  target('workflows', 'Rate of local steps', 'restate', { atLeast: 1 }, LOCAL_STEPS),
  target('workflows', 'Rate of local steps', 'openworkflow', { atLeast: 1 }, LOCAL_STEPS),
  ...acceptanceTargets,
]
