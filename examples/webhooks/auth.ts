/**
 * Sign-in with better-auth, which keeps its tables in the service's database.
 */
import { betterAuth } from 'better-auth'
import { configuration, dependency } from 'holdfast'
import { sessionCookie } from 'holdfast/auth'
import { z } from 'zod'

export const settings = configuration(
  'auth',
  z.object({ BETTER_AUTH_SECRET: z.string().min(32), BETTER_AUTH_URL: z.url() }),
)

export const auth = dependency('better-auth', ({ pool, use }) =>
  betterAuth({
    database: pool,
    secret: use(settings).BETTER_AUTH_SECRET,
    baseURL: use(settings).BETTER_AUTH_URL,
    emailAndPassword: { enabled: true },
    // The cookie then has the same name in development and in production.
    advanced: { useSecureCookies: true },
  }),
)

const COOKIE = '__Secure-better-auth.session_token'

export const session = sessionCookie({
  name: COOKIE,
  async toPrincipal({ credential, use }) {
    const headers = new Headers({ cookie: `${COOKIE}=${encodeURIComponent(credential)}` })
    const found = await use(auth).api.getSession({ headers })
    return found === null ? undefined : { id: found.user.id }
  },
})
