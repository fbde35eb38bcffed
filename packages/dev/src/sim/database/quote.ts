/**
 * Converts between names or strings and their form in SQL.
 */

/** Returns the name that an identifier stands for. */
export function toName(identifier: string): string {
  return identifier.startsWith('"')
    ? identifier.slice(1, -1).replaceAll('""', '"')
    : identifier.toLowerCase()
}

/** Returns a string literal. */
export const quoteLiteral = (text: string): string => `'${text.replaceAll("'", "''")}'`

/** Returns a quoted identifier. */
export const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`
