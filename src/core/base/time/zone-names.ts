/**
 * Refuses the names of time zones that people use with another meaning than the runtime's. As with a cron expression,
 * an accepted name is stored unchanged, and a stored one is not checked again.
 */
import { HoldfastError } from '../errors/error.ts'

/** `Intl` takes `BST` for Bangladesh, `PST` for a zone with daylight saving time, and `EST` for one without. */
const ABBREVIATION = /^(?!GMT$)[a-z]{2,3}T$/i

/** POSIX, PostgreSQL and the `Etc` zones count these hours westward, and everyone else eastward. */
const NAMED_OFFSET = /^(Etc\/)?(?:UTC|GMT) ?([+-])(?![0:]+$)(\d\d?)(?::?(\d\d))?$/i

const WINDOWS_NAME = / (?:Standard|Daylight|Summer) Time$/i

/** The remedy for a name that is not accepted. */
export const ZONE_FIX = "Use an IANA name, such as 'Europe/Berlin', 'America/New_York' or 'UTC'."

/** `where` names the declaration in errors. @throws HF_DECLARATION_INVALID */
export function assertUnambiguousZone(where: string, name: string): void {
  const refuse = (problem: string, fix = ZONE_FIX): HoldfastError =>
    new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `${where}: the time zone '${name}' ${problem}`,
      fix,
    })
  if (ABBREVIATION.test(name))
    throw refuse(
      'is an abbreviation, which can stand for several zones, with or without daylight saving time',
    )
  if (WINDOWS_NAME.test(name)) throw refuse('is a name as Windows writes it')
  const [, etc, sign, hours, minutes = '00'] = NAMED_OFFSET.exec(name) ?? []
  if (hours === undefined) return
  const offset = `${hours.padStart(2, '0')}:${minutes}`
  const reversed = `${sign === '+' ? '-' : '+'}${offset}`
  if (etc !== undefined)
    throw refuse(
      `means '${reversed}', because the Etc zones reverse the sign of an offset`,
      `If you mean that, write '${reversed}'. Otherwise name a city, such as 'Europe/Berlin'.`,
    )
  throw refuse(
    'is ambiguous, because POSIX and the Etc zones reverse the sign of an offset',
    `${ZONE_FIX} For a fixed offset, write '+${offset}' east of Greenwich, or '-${offset}' west of it.`,
  )
}
