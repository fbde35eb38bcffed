/**
 * Simulation scenario for Conduit: users publish, follow and unfollow while the system fails.
 *
 * RealWorld's requests have no idempotency keys, so a repeated `publish` creates a second article.
 * The feed must agree with the other services all the same.
 */
import assert from 'node:assert/strict'
import type { Scenario, WorkloadContext } from 'holdfast-dev/sim'
import { decodeJwt } from 'jose/jwt/decode'
import { articles } from './articles/contract.ts'
import { feed } from './feed/contract.ts'
import { users } from './users/contract.ts'

const NAMES = ['ada', 'ben'] as const
const ROUNDS = 4

export const scenario: Scenario = {
  workload: async (w) => {
    await Promise.all(NAMES.map((name) => visit(w, name)))
  },

  finally: {
    'the feed has exactly the follows of the users service': async ({ sql }) => {
      const follows = 'select follower_id, author_id from follows order by 1, 2'
      assert.deepEqual(await sql('feed', follows), await sql('users', follows))
    },
    'the feed has exactly the articles of the articles service': async ({ sql }) => {
      assert.deepEqual(
        await sql('feed', 'select article_id as id, author_id from entries order by 1'),
        await sql('articles', 'select id, author_id from articles order by 1'),
      )
    },
  },

  sometimes: {
    'a feed has an article': async ({ sql }) =>
      (await sql('feed', 'select 1 from entries join follows using (author_id)')).length > 0,
  },
}

/** The clients share a session, so the simulator checks that the feed includes the user's writes. */
async function visit(w: WorkloadContext, name: string): Promise<void> {
  const session = { principal: { id: await signUp(w, name) }, session: name }
  const { follow, unfollow } = w.client(users, session)
  const { publish, remove } = w.client(articles, session)
  for (let round = 0; round < ROUNDS; round += 1) {
    const article = { title: `Part ${round}`, description: 'A series', body: `By ${name}` }
    const published = await w.retryUntilResolved(() => publish.outcome({ article }))
    await Promise.all(
      [follow, unfollow, follow].map((change) =>
        change.outcome({ username: w.random.pick(NAMES) }),
      ),
    )
    if (published.kind === 'ok' && round % 2 === 1)
      await remove.outcome({ slug: published.value.article.slug })
    await w.client(feed, session).list.outcome({})
  }
}

/** Returns the new user's ID. If the response is lost, the name is taken, and the user logs in. */
async function signUp(w: WorkloadContext, username: string): Promise<string> {
  const { register, logIn } = w.client(users)
  const login = { email: `${username}@example.com`, password: 'a long password' }
  const first = await w.retryUntilResolved(() => register.outcome({ user: { ...login, username } }))
  const outcome =
    first.kind === 'ok' ? first : await w.retryUntilResolved(() => logIn.outcome({ user: login }))
  assert.ok(outcome.kind === 'ok', 'a registered user can log in')
  return String(decodeJwt(outcome.value.user.token).sub)
}
