/**
 * The users service: registers and signs in users, and keeps their profiles.
 *
 * A response has only the fields of its output schema, so a handler can return a row with an ID.
 */
import { buffer } from 'node:stream/consumers'
import { type Use, withPrepare } from 'holdfast'
import { requirePrincipal, service, withCalls } from 'holdfast/services'
import { withUpload } from 'holdfast/http'
import { authenticate, issueToken, tokenSettings } from '../tokens.ts'
import { AVATARS_PATH, users } from './contract.ts'
import {
  database,
  findProfile,
  findTaken,
  getUser,
  lockUser,
  selectProfiles,
  type User,
} from './database.ts'
import { hashPassword, verifyPassword } from './passwords.ts'

export const usersService = service(users, database, {
  dependencies: [tokenSettings],
  authenticate,
  authorize: {
    register: 'anyone',
    logIn: 'anyone',
    current: 'authenticated',
    update: 'authenticated',
    setAvatar: 'authenticated',
    avatar: 'anyone',
    profile: 'anyone',
    follow: 'authenticated',
    unfollow: 'authenticated',
  },

  handlers: {
    register: withPrepare(
      ({ input }) => hashPassword(input.user.password),
      async ({ tx, input, prepared: hash, refuse, use }) => {
        const { username, email } = input.user
        const id = crypto.randomUUID()
        const user = { id, username, email, password_hash: hash, bio: null, image: null }
        const taken = await findTaken(tx, user)
        if (taken !== undefined) return refuse.taken({ subject: taken })
        await tx.insertInto('users').values(user).execute()
        return toSession(use, user)
      },
    ),

    logIn: withCalls(async ({ input, read, refuse, use }) => {
      const { email, password } = input.user
      const user = await read((tx) =>
        tx.selectFrom('users').selectAll().where('email', '=', email).executeTakeFirst(),
      )
      const isValid = await verifyPassword(user?.password_hash, password)
      if (user === undefined || !isValid) return refuse.invalid({ subject: 'credentials' })
      return toSession(use, user)
    }),

    current: async ({ tx, principal, use }) =>
      toSession(use, await getUser(tx, requirePrincipal(principal).id)),

    update: withPrepare(
      async ({ input: { user } }) =>
        user.password === undefined ? undefined : hashPassword(user.password),
      async ({ tx, input, principal, prepared: hash, refuse, use }) => {
        const old = await getUser(tx, requirePrincipal(principal).id)
        const {
          username = old.username,
          email = old.email,
          bio = old.bio,
          image = old.image,
        } = input.user
        const user = {
          id: old.id,
          username,
          email,
          password_hash: hash ?? old.password_hash,
          bio: bio || null,
          image: image || null,
        }
        const taken = await findTaken(tx, user)
        if (taken !== undefined) return refuse.taken({ subject: taken })
        await tx.updateTable('users').set(user).where('id', '=', user.id).execute()
        return toSession(use, user)
      },
    ),

    // An avatar is small enough for the database, where it commits together with the profile.
    setAvatar: withUpload(
      async ({ file }) => ({ content_type: file.contentType, bytes: await buffer(file.stream) }),
      async ({ tx, principal, prepared }) => {
        const avatar = {
          ...prepared,
          id: crypto.randomUUID(),
          user_id: requirePrincipal(principal).id,
        }
        const image = AVATARS_PATH + avatar.id
        await tx.updateTable('users').set({ image }).where('id', '=', avatar.user_id).execute()
        await tx.deleteFrom('avatars').where('user_id', '=', avatar.user_id).execute()
        await tx.insertInto('avatars').values(avatar).execute()
        return { image }
      },
    ),

    avatar: async ({ tx, input, refuse, response }) => {
      const avatar = await tx
        .selectFrom('avatars')
        .selectAll()
        .where('id', '=', input.id)
        .executeTakeFirst()
      if (avatar === undefined) return refuse.notFound({ subject: 'avatar' })
      response.setHeader('Cache-Control', 'public, max-age=86400, immutable')
      return { body: avatar.bytes, contentType: avatar.content_type }
    },

    profile: async ({ tx, input, principal, refuse }) => {
      const profile = await findProfile(tx, input.username, principal?.id)
      return profile === undefined ? refuse.notFound({ subject: 'profile' }) : { profile }
    },

    follow: async ({ tx, input, principal, emit, refuse }) => {
      const followerId = requirePrincipal(principal).id
      await lockUser(tx, followerId)
      const author = await findProfile(tx, input.username)
      if (author === undefined) return refuse.notFound({ subject: 'profile' })
      await tx
        .insertInto('follows')
        .values({ follower_id: followerId, author_id: author.id })
        .onConflict((conflict) => conflict.doNothing())
        .execute()
      // A repeated request emits too, so that the user's next read of the feed has an event to wait for.
      emit.followed({ followerId, authorId: author.id })
      return { profile: { ...author, following: true } }
    },

    unfollow: async ({ tx, input, principal, emit, refuse }) => {
      const followerId = requirePrincipal(principal).id
      await lockUser(tx, followerId)
      const author = await findProfile(tx, input.username)
      if (author === undefined) return refuse.notFound({ subject: 'profile' })
      await tx
        .deleteFrom('follows')
        .where('follower_id', '=', followerId)
        .where('author_id', '=', author.id)
        .execute()
      emit.unfollowed({ followerId, authorId: author.id })
      return { profile: { ...author, following: false } }
    },

    profiles: async ({ tx, input, principal }) => {
      const rows = await selectProfiles(tx, principal?.id).where('id', 'in', input.ids).execute()
      return Object.fromEntries(rows.map(({ id, ...profile }) => [id, profile]))
    },

    findId: async ({ tx, input }) => (await findProfile(tx, input.username))?.id ?? null,
  },
})

async function toSession(use: Use, { id, username, email, bio, image }: User) {
  return { user: { username, email, bio, image, token: await issueToken(use, id) } }
}
