/** Shortens the retentions that a service cannot declare. `test/combined/profile.ts` has the others. */
import type { Patch } from '../injected-bugs/bug.ts'

export const SHORT_RETENTIONS: readonly Patch[] = [
  {
    file: 'src/core/transaction/inbox-retention.ts',
    original: 'EVENT_RETENTION_MS: number = EVENT_AGE_MS_MAX',
    replacement: 'EVENT_RETENTION_MS: number = 300_000',
  },
  {
    file: 'src/core/events/relay/maintenance.ts',
    original: 'ROUND_INTERVAL_MS_MIN = 600_000',
    replacement: 'ROUND_INTERVAL_MS_MIN = 20_000',
  },
  {
    file: 'src/core/model/schedules/schedule-job.ts',
    original: 'RETENTION_MS = 7 * 86_400_000',
    replacement: 'RETENTION_MS = 240_000',
  },
  ...Object.entries({
    'widthMs: 60_000, length: 60': 'widthMs: 2_000, length: 29',
    'widthMs: 900_000, length: 96': 'widthMs: 5_000, length: 11',
    'widthMs: 7_200_000, length: 84': 'widthMs: 10_000, length: 5',
  }).map(([original, replacement]) => ({
    file: 'src/core/operate/overview/intervals.ts',
    original,
    replacement,
  })),
]
