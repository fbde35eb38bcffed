/**
 * Converts between instants and the local time of an IANA zone, with the runtime's zone data. A
 * local time is represented by the instant at which a clock in UTC shows the same date and time.
 */

const DAY_MS = 86_400_000

/** The rules of one time zone. All times are in milliseconds since the Unix epoch. */
export class TimeZone {
  readonly #format: Intl.DateTimeFormat

  /** Loads a zone. @throws RangeError if the name is unknown. */
  constructor(timeZone: string) {
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
  }

  /** Returns the local time at an instant. */
  toLocal(instantMs: number): number {
    return instantMs + this.#offsetMs(instantMs)
  }

  /**
   * Returns the first instant at which the clock shows `localMs` or later. That is the first
   * occurrence of a repeated time, and the end of the gap for a skipped one.
   */
  toInstant(localMs: number): number {
    const [before, after] = [this.#offsetMs(localMs - DAY_MS), this.#offsetMs(localMs + DAY_MS)]
    let lowMs = localMs - Math.max(before, after)
    let highMs = localMs - Math.min(before, after)
    if (lowMs === highMs || this.toLocal(lowMs) === localMs) return lowMs
    while (highMs - lowMs > 1) {
      const middleMs = Math.floor((lowMs + highMs) / 2)
      if (this.toLocal(middleMs) >= localMs) highMs = middleMs
      else lowMs = middleMs
    }
    return highMs
  }

  #offsetMs(instantMs: number): number {
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT([+-])(\d\d):(\d\d)(?::(\d\d))?/.exec(this.#format.format(instantMs)) ?? []
    const totalSeconds = (Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)
    return (sign === '-' ? -1_000 : 1_000) * totalSeconds
  }
}
