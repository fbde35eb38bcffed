/** `npm run test:timings`: copies the latest timings of the push level into the committed file. */
import { suiteJobs, SUITES } from './suites.ts'
import { latestTimings, readTimings, RECORDED_TIMINGS, writeTimings } from './timings.ts'

const jobs = SUITES.flatMap((suite) => suiteJobs(suite, 'push'))
const labels = new Set(jobs.map(({ label }) => label))
const timings = [RECORDED_TIMINGS, latestTimings('push')].flatMap(readTimings)
writeTimings(
  RECORDED_TIMINGS,
  timings.filter(({ label }) => labels.has(label)),
)
