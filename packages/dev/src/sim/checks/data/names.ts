/**
 * What the names of fields, columns and tables suggest about their values.
 */

/** Converts `orderId` and `Order-ID` to `order_id`. */
export function toWords(name: string): string {
  return name
    .replaceAll(/([a-z\d])([A-Z])/g, '$1_$2')
    .replaceAll(/[^A-Za-z\d]+/g, '_')
    .toLowerCase()
}

/** Converts `orderIds` to `order_id`, and `categories` to `category`. */
function toSingular(name: string): string {
  return toWords(name)
    .replace(/ies$/, 'y')
    .replace(/(?<=ss|x|[cs]h)es$|(?<!s)s$/, '')
}

/** True for names such as `id` and `orderId`. */
export function namesId(name: string): boolean {
  return /(?:^|_)(?:id|uuid|key|ref|reference)$/.test(toSingular(name))
}

/** True for a field with something that only one request should be given, such as `ticketNumber`. */
export function namesIssuedValue(name: string): boolean {
  return namesId(name) || /(?:^|_)(?:number|code|seat|slot|ticket)$/.test(toWords(name))
}

/** True for a column that says how a row was processed, which a retry may rightly change. */
export function namesBookkeeping(column: string): boolean {
  return /(?:^|_)(?:attempts?|retry|retries|tries|error|locked_by|lease|worker|version|revision|etag)(?:_|$)/.test(
    toWords(column),
  )
}

/** True for a table that rightly gets a row for each attempt. */
export function namesLog(table: string): boolean {
  return /_(?:log|audit|attempt|history|outbox)$/.test(toSingular(table))
}

/** True for a field or a column that says where something is in its life cycle, or moves it on. */
export function namesState(name: string): boolean {
  return /(?:^|_)(?:status|state|stage|phase|action|decision)$/.test(toWords(name))
}

/** True for a number that grows when something is used up. */
export function namesReservation(column: string): boolean {
  return /(?:^|_)(?:reserved|held|booked|taken|sold)(?:_|$)/.test(toWords(column))
}

/** True for a number that records what has happened, and so may only ever grow. */
export function namesCounter(column: string): boolean {
  const words =
    /(?:^|_)(?:count|counter|seq|sequence|next|last|number|failed|failures|cancell?ed|refunded|released)(?:_|$)/
  return words.test(toWords(column)) && !namesReservation(column)
}

/** True for a table in which a row takes something away from others. */
export function namesHold(table: string): boolean {
  return /_(?:reservation|hold|lock|allocation|ledger|ledger_entry)$/.test(toSingular(table))
}
