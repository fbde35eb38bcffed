/** Sets up roles and schemas with the statements of docs/services/postgres.md, so that they are tested. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { queryOnce } from './postgres-cluster.ts'

const GUIDE = readFileSync(new URL('../../docs/services/postgres.md', import.meta.url), 'utf8')

/** The URLs of a service's roles. `migrator` exists only if it was requested. */
export interface RoleUrls {
  readonly service: string
  readonly migrator: string
}

/** Creates the roles and schemas of `service` in the database at `url`, which names a superuser. */
export async function createRoles(
  url: string,
  service: string,
  { hasMigrator = false } = {},
): Promise<RoleUrls> {
  const title = hasMigrator ? '-- One role for migrations' : '-- One role for the service'
  const documented = new RegExp(`${title}[^\`]+`).exec(GUIDE)?.[0]
  assert.ok(documented !== undefined, `docs/services/postgres.md has no block '${title}'`)
  // Roles belong to the server, which other tests share.
  const prefix = `${service}_${randomBytes(4).toString('hex')}`
  const database = new URL(url).pathname.slice(1)
  const statements = documented
    .replaceAll(/orders/g, (_, index: number) =>
      documented[index + 'orders'.length] === '_' ? prefix : service,
    )
    .replaceAll('shop', database)
  const administrator = `${prefix}_admin`
  await queryOnce(
    url,
    `create role ${administrator} createrole; alter database ${database} owner to ${administrator};
     revoke all on database ${database} from public; set role ${administrator}; ${statements}`,
  )
  const urlOf = (role: string): string =>
    Object.assign(new URL(url), { username: `${prefix}_${role}`, password: 'change-me' }).href
  return { service: urlOf('service'), migrator: urlOf('migrator') }
}
