/**
 * Formats long spans of simulated time for traces and reports.
 */

/** Formats a span such as `2d 23h 59m 45s`, to the nearest second and without zero parts. */
export function formatSpan(us: number): string {
  const seconds = Math.round(us / 1e6)
  const parts = [
    `${Math.floor(seconds / 86_400)}d`,
    `${Math.floor(seconds / 3_600) % 24}h`,
    `${Math.floor(seconds / 60) % 60}m`,
    `${seconds % 60}s`,
  ]
  return parts.filter((part) => !part.startsWith('0')).join(' ') || '0s'
}
