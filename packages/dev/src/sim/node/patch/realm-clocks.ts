/**
 * Patches the clocks that JavaScript itself has besides `Date`: `Temporal.Now`, and the date that
 * `Intl.DateTimeFormat` formats when it is given none. Each realm has its own copies of them.
 */
import type { Patch } from './patch.ts'
import { replaceFunction } from './replace.ts'

/** The globals of a realm that read the clock. Node.js can be built without them. */
export interface RealmClocks {
  readonly Temporal?: typeof Temporal | undefined
  readonly Intl?: typeof Intl | undefined
}

/**
 * A script that returns the global object of its realm. V8 creates `Temporal` when it is first read, and takes that of
 * the reader's realm, so the first read must not come from another one.
 */
export const READ_GLOBAL = 'globalThis.Temporal, globalThis'

/** The members of `Temporal.Now` that take a time zone, each with the way in which it converts the time there. */
const ZONED_READINGS: Readonly<Record<string, (time: Temporal.ZonedDateTime) => unknown>> = {
  zonedDateTimeISO: (time) => time,
  plainDateTimeISO: (time) => time.toPlainDateTime(),
  plainDateISO: (time) => time.toPlainDate(),
  plainTimeISO: (time) => time.toPlainTime(),
}

/** Returns the patches for one realm. `now` returns the time of the calling code, in ms since the epoch. */
export function realmClockPatches(realm: RealmClocks, now: () => number): readonly Patch[] {
  return [
    ...(realm.Temporal === undefined ? [] : temporalPatches(realm.Temporal, now)),
    ...(realm.Intl === undefined
      ? []
      : dateFormatPatches(realm.Intl.DateTimeFormat.prototype, now)),
  ]
}

/** `timeZoneId` needs no patch. Like `Date`, it follows `TZ`, which `time-zone.ts` sets. */
function temporalPatches({ Now, Instant }: typeof Temporal, now: () => number): readonly Patch[] {
  const timeZoneId = Now.timeZoneId.bind(Now)
  const instant = (): Temporal.Instant => Instant.fromEpochMilliseconds(now())
  return [
    ...replaceFunction(Now, 'instant', instant),
    ...Object.entries(ZONED_READINGS).flatMap(([key, convert]) =>
      replaceFunction(Now, key, ({ args: [zone = timeZoneId()] }) =>
        // `toZonedDateTimeISO` validates the zone as the real function does.
        convert(instant().toZonedDateTimeISO(zone as Temporal.TimeZoneLike)),
      ),
    ),
  ]
}

function dateFormatPatches(target: Intl.DateTimeFormat, now: () => number): readonly Patch[] {
  const original = Object.getOwnPropertyDescriptor(target, 'format')
  // `format` is a getter that returns a bound function, which a process may call after other code has read it.
  function get(this: unknown): unknown {
    const format: (date: unknown) => string = original?.get?.call(this)
    return (date: unknown = now()) => format(date)
  }
  return [
    ...(original?.get === undefined ? [] : [{ target, key: 'format', get }]),
    ...replaceFunction(target, 'formatToParts', ({ real, args: [date = now()] }) => real(date)),
  ]
}
