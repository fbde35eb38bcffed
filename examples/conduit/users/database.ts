/**
 * The database of the users service, and the queries that several handlers share.
 */
import { kysely } from 'holdfast/kysely'
import type { Kysely } from 'kysely'

export interface User {
  readonly id: string
  readonly username: string
  readonly email: string
  readonly password_hash: string
  readonly bio: string | null
  readonly image: string | null
}

interface Tables {
  readonly users: User
  readonly avatars: {
    readonly user_id: string
    readonly id: string
    readonly content_type: string
    readonly bytes: Uint8Array
  }
  readonly follows: { readonly follower_id: string; readonly author_id: string }
}

/** It is serializable, so a name that `findTaken` has found free is still free at the commit. */
export const database = kysely<Tables>({
  migrations: new URL('./migrations/', import.meta.url),
  isolation: 'serializable',
})

/** Selects profiles with their IDs, as a viewer sees them. */
export function selectProfiles(tx: Kysely<Tables>, viewerId: string | null = null) {
  const follow = tx.selectFrom('follows').select('author_id').where('follower_id', '=', viewerId)
  return tx
    .selectFrom('users')
    .select(['id', 'username', 'bio', 'image'])
    .select((eb) => eb('id', 'in', follow).$castTo<boolean>().as('following'))
}

export function findProfile(tx: Kysely<Tables>, username: string, viewerId?: string) {
  return selectProfiles(tx, viewerId).where('username', '=', username).executeTakeFirst()
}

export function getUser(tx: Kysely<Tables>, id: string): Promise<User> {
  return tx.selectFrom('users').selectAll().where('id', '=', id).executeTakeFirstOrThrow()
}

/** Returns the name of a field whose value belongs to another user, if there is one. */
export async function findTaken(
  tx: Kysely<Tables>,
  { id, username, email }: User,
): Promise<'username' | 'email' | undefined> {
  const other = await tx
    .selectFrom('users')
    .select('username')
    .where('id', '!=', id)
    .where((eb) => eb.or({ username, email }))
    .executeTakeFirst()
  return other && (other.username === username ? 'username' : 'email')
}

/** Writes a user's row, so that their commands commit, and emit, in the order in which they ran. */
export async function lockUser(tx: Kysely<Tables>, id: string): Promise<void> {
  await tx.updateTable('users').set({ id }).where('id', '=', id).execute()
}
