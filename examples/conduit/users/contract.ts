/**
 * The users contract: accounts, profiles, and who follows whom.
 */
import { event } from 'holdfast'
import { command, contract, query } from 'holdfast/services'
import { download } from 'holdfast/http'
import { z } from 'zod'
import { About } from '../errors.ts'
import { PAGE_SIZE_MAX, Principal, text } from '../fields.ts'

/** A user as the signed-in user sees them. */
export const Profile = z.object({
  username: z.string(),
  bio: z.string().nullable(),
  image: z.string().nullable(),
  following: z.boolean(),
})
export type Profile = z.infer<typeof Profile>

export const AVATARS_PATH = '/api/avatars/'

const Email = text(254).check(z.email('is invalid')).toLowerCase()
const Password = text(200)

const Registration = z.object({
  username: text(60).regex(/^\w[\w.-]*$/, 'is invalid'),
  email: Email,
  password: Password.min(8, 'is too short'),
})

/** An empty string or `null` clears the bio or the image. */
const Changes = Registration.extend({
  bio: z.string().max(1_000).nullable(),
  image: z
    .url({ protocol: /^https?$/ })
    .max(1_000)
    .or(z.templateLiteral([AVATARS_PATH, z.uuid()]))
    .or(z.literal(''))
    .nullable(),
}).partial()

const Session = z.object({
  user: Profile.omit({ following: true }).extend({ email: z.string(), token: z.string() }),
})

const onProfile = {
  input: z.object({ username: z.string() }),
  output: z.object({ profile: Profile }),
  refuses: { notFound: About },
}

const Follow = z.object({ followerId: z.uuid(), authorId: z.uuid() })

export const users = contract(
  'users',
  {
    register: command({
      input: z.object({ user: Registration }),
      output: Session,
      refuses: { taken: About },
      http: { route: 'POST /users', status: 201, errorStatus: { taken: 409 } },
    }),
    logIn: query({
      input: z.object({ user: z.object({ email: Email, password: Password }) }),
      output: Session,
      refuses: { invalid: About },
      http: { route: 'POST /users/login', errorStatus: { invalid: 401 } },
    }),
    current: query({ input: z.object({}), output: Session, http: { route: 'GET /user' } }),
    update: command({
      input: z.object({ user: Changes }),
      output: Session,
      refuses: { taken: About },
      http: { route: 'PUT /user', errorStatus: { taken: 409 } },
    }),

    setAvatar: command({
      input: z.object({}),
      output: z.object({ image: z.string() }),
      http: {
        route: 'PUT /user/avatar',
        upload: { maxBytes: 500_000, contentTypes: ['image/png', 'image/jpeg', 'image/webp'] },
      },
    }),
    avatar: query({
      input: z.object({ id: z.uuid() }),
      output: download(),
      refuses: { notFound: About },
      http: { route: 'GET /avatars/:id', errorStatus: { notFound: 404 } },
    }),

    profile: query({
      ...onProfile,
      http: { route: 'GET /profiles/:username', errorStatus: { notFound: 404 } },
    }),
    follow: command({
      ...onProfile,
      http: { route: 'POST /profiles/:username/follow', errorStatus: { notFound: 404 } },
    }),
    unfollow: command({
      ...onProfile,
      http: { route: 'DELETE /profiles/:username/follow', errorStatus: { notFound: 404 } },
    }),

    /** For other services: the profiles by user ID. */
    profiles: query({
      input: z.object({ ids: z.array(z.uuid()).min(1).max(PAGE_SIZE_MAX) }),
      output: z.record(z.string(), Profile),
    }),
    /** For other services: the ID of a user, or `null` if nobody has that name. */
    findId: query({ input: z.object({ username: z.string() }), output: z.uuid().nullable() }),

    // The events share their ordering key, so a subscriber receives a user's changes in order.
    followed: event({ payload: Follow, orderingKey: (follow) => follow.followerId }),
    unfollowed: event({ payload: Follow, orderingKey: (follow) => follow.followerId }),
  },
  { principal: Principal },
)
