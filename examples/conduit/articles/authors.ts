/**
 * Gets authors from the users service. A call carries the signed-in user, for whom it sets `following`.
 */
import { type Call, edge } from 'holdfast/services'
import { type Profile, users } from '../users/contract.ts'

export const toUsers = edge(users, { only: ['profiles', 'findId'], deadline: '2s' })

export async function getAuthor(call: Call, id: string): Promise<Profile> {
  return profileOf(await call(toUsers.profiles, { ids: [id] }), id)
}

/** Adds the author to each row, with one call for all rows. */
export async function withAuthors<Row extends { readonly author_id: string }>(
  call: Call,
  rows: readonly Row[],
): Promise<(Row & { readonly author: Profile })[]> {
  if (rows.length === 0) return []
  const profiles = await call(toUsers.profiles, { ids: rows.map((row) => row.author_id) })
  return rows.map((row) => ({ ...row, author: profileOf(profiles, row.author_id) }))
}

function profileOf(profiles: Readonly<Record<string, Profile>>, id: string): Profile {
  const profile = profiles[id]
  if (profile === undefined) throw new Error(`user ${id} is unknown, but users are never deleted`)
  return profile
}
