/**
 * Converts the rows that versions 0.2 and 0.3 have left in the core's tables. Version 0.4 writes no such rows.
 *
 * This file is a migration, so its SQL must not change once it is released.
 */
import {
  convertRowsSql,
  FIRST_MIGRATION_OF_0_4,
  type TableConversions,
} from '../db/migrations/convert-rows.ts'

const STRING = String.raw`"(?:[^"\\]|\\.)*"`
const COOKIE_MEMBER = String.raw`"set-cookie":(?:${STRING}|\[(?:${STRING}|[^]"])*\]|[^,}]*)`

const INBOX: TableConversions = {
  table: 'hf.inbox',
  primaryKey: ['id'],
  conversions: [
    // A response of `respondOnce` has had cookies. PostgreSQL cannot parse every body, so this edits the text of the
    // JSON. The body is a string, in which all quotes are escaped.
    {
      where: `kind = (select hf.inbox_kind('once'))
        and starts_with(response, '{"headers":')
        and strpos(response, '"set-cookie":') > 0`,
      statement: `update hf.inbox
        set response = regexp_replace(response, $re$,${COOKIE_MEMBER}|${COOKIE_MEMBER},?$re$, '')`,
    },
    // The record of a skipped dead letter has had the event's payload and ordering key.
    {
      where: `state = 'dead' and response ~ '"(payload|key)": '`,
      statement: `update hf.inbox set response = (response::jsonb - 'payload' - 'key')::text`,
    },
  ],
}

const AUDIT: TableConversions = {
  table: 'hf.audit',
  primaryKey: ['id'],
  conversions: [
    // An action has quoted the error by which an operator selected jobs.
    {
      where: `kind = 'job' and action ~ ' error=(?!"[[]redacted]")'`,
      statement: `update hf.audit set action = regexp_replace(action, ' error=.*', ' error="[redacted]"')`,
    },
  ],
}

const withNewHint = (text: string): string =>
  `replace(${text}, 'see the service log for details', 'see the log for details')`

const waitingEventsIn = (table: string, primaryKey: readonly string[]): TableConversions => ({
  table,
  primaryKey,
  conversions: [
    // The code of an error was only at the start of its text.
    {
      where: `error_code is null and error ~ '^HF_[A-Z_]+:'`,
      statement: `update ${table} set error_code = split_part(error, ':', 1)`,
    },
    // An error had no pattern, and another hint at its end.
    {
      where: `error is not null and error_pattern is null
        or strpos(concat(error, attempt_history), 'see the service log for details') > 0`,
      statement: `update ${table}
        set error = ${withNewHint('error')},
          error_pattern = hf.error_pattern(${withNewHint('error')}),
          attempt_history = ${withNewHint('attempt_history::text')}::jsonb`,
    },
  ],
})

/**
 * A row here only let the application cancel an event, which is in the outbox and is delivered when it is due. The
 * relay of those versions deleted the row in the same way before it sent the event.
 */
const cancelIdsIn = (table: string, primaryKey: readonly string[]): TableConversions => ({
  table,
  primaryKey,
  conversions: [{ where: 'true', statement: `delete from ${table}` }],
})

/** The holding table of a shard move comes first, because the end of a cut-over moves its rows to the other. */
export const OLD_ROWS: string = convertRowsSql(FIRST_MIGRATION_OF_0_4, [
  INBOX,
  AUDIT,
  waitingEventsIn('hf.move_waiting_event', ['bucket', 'name', 'id']),
  waitingEventsIn('hf.waiting_event', ['name', 'tenant', 'id']),
  cancelIdsIn('hf.move_cancelable_event', ['bucket', 'id']),
  cancelIdsIn('hf.cancelable_event', ['id']),
])
