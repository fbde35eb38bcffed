/** Says whether two clients of `pg` lead to the same database, without asking the server. */

const LOCAL_HOST = /^(?:localhost|127\.0\.0\.1|::1|\/.*)$/

/** The members of a client of `pg` that say where it connects. */
export interface PgAddress {
  readonly host?: unknown
  readonly port?: unknown
  readonly database?: unknown
}

/** Returns a text that is equal for two clients with the same server and database. */
export function addressOf({ host, port, database }: PgAddress): string {
  const server = String(host).toLowerCase().replace(LOCAL_HOST, 'localhost')
  return `${server}:${String(port)}/${String(database)}`
}
