/**
 * Tests that the compiler's message for a common mistake names the field near its start, where an
 * editor shows it. Each case changes one part of a service that compiles.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findCompileErrors } from '../support/compile.ts'

const SHOWN_LENGTH = 200

const VALID = `
import { event, subscribe, withPrepare } from 'holdfast'
import { command, contract, edge, query, service, withCalls } from 'holdfast/services'
import { kysely } from 'holdfast/kysely'
import { z } from 'zod'

const Slug = z.object({ slug: z.string() })
const Article = Slug.extend({
  title: z.string(), description: z.string(), body: z.string(), tagList: z.array(z.string()),
  createdAt: z.date(), updatedAt: z.date(), favorited: z.boolean(), state: z.enum(['draft', 'public']),
  favoritesCount: z.int(),
})
declare const row: Omit<z.infer<typeof Article>, 'favoritesCount' | 'state'>
const refuses = { notFound: Slug }
const users = contract('users', { name: query({ input: z.object({ userId: z.string() }), output: z.string() }) })
const toUsers = edge(users, { deadline: '1s' })
const articles = contract('articles', {
  get: query({ input: Slug, output: Article, refuses, http: { route: 'GET /articles/:slug' } }),
  list: query({ input: Slug, output: z.object({ articles: z.array(Article) }), refuses }),
  view: query({ input: Slug, output: z.object({ article: Article }), refuses }),
  create: command({ input: Slug, output: Article, refuses, http: { route: 'POST /articles' } }),
  archive: command({ input: Slug }),
  created: event({ payload: Slug.extend({ authorName: z.string() }) }),
}, { principal: z.object({ id: z.string() }) })

service(articles, kysely<{ editor: { id: string } }>({ migrations: new URL('file:///') }), {
  uses: [toUsers],
  authorize: {
    get: 'anyone',
    create: async ({ db }) => (await db.selectFrom('editor').select('id').execute()).length > 0,
  },
  handlers: {
    get: async ({ input, refuse }) => {
      if (input.slug === '') return refuse.notFound(input)
      return { ...row, state: 'draft', favoritesCount: 1 }
    },
    list: async ({ input }) => {
      return { articles: [{ ...row, ...input, state: 'draft', favoritesCount: 2 }] }
    },
    view: withCalls(async ({ input, refuse }) => {
      if (input.slug === '') return refuse.notFound(input)
      return { article: { ...row, state: 'draft', favoritesCount: 3 } }
    }),
    create: withPrepare(
      ({ call }) => call(toUsers.name, { userId: 'a' }),
      async ({ emit, prepared, input, refuse }) => {
        if (prepared === '') return refuse.notFound(input)
        emit.created({ slug: 'a', authorName: prepared })
        return { ...row, state: 'draft', favoritesCount: 4 }
      },
    ),
    archive: () => {},
  },
  subscriptions: [subscribe(articles.created, ({ event }) => void event.authorName)],
})
`

type Mistake = readonly [name: string, valid: string, invalid: string, field: string]

const OUTPUTS = ['a plain handler', 'an array', 'withCalls', 'withPrepare']

const MISTAKES: readonly Mistake[] = [
  ...OUTPUTS.flatMap((place, index): Mistake[] => {
    const valid = `favoritesCount: ${index + 1}`
    return [
      [`a misspelled output field in ${place}`, valid, 'favouritesCount: 0', 'favoritesCount'],
      [
        `an output field of the wrong type in ${place}`,
        valid,
        "favoritesCount: '0'",
        'favoritesCount',
      ],
    ]
  }),
  ['a misspelled input field', 'input.slug', 'input.slugg', 'slugg'],
  ['a misspelled business error', 'refuse.notFound', 'refuse.missing', 'missing'],
  ['a missing event field', ', authorName: prepared', '', 'authorName'],
  ['a misspelled field of a call', "userId: 'a'", "userID: 'a'", 'userID'],
  ['a missing handler', 'archive: () => {},', '', "'archive'"],
  ['a missing rule', "get: 'anyone',", '', "'get'"],
  [
    "a misspelled table in a rule's query",
    "selectFrom('editor')",
    "selectFrom('editors')",
    'editors',
  ],
]

const errors = findCompileErrors('mistakes', {
  'valid.ts': VALID,
  ...Object.fromEntries(
    MISTAKES.map(([, valid, invalid], index) => [`${index}.ts`, VALID.replace(valid, invalid)]),
  ),
})

test('the service without a mistake compiles', () => {
  assert.deepEqual(
    errors.filter(({ file }) => file === 'valid.ts'),
    [],
  )
})

for (const [index, [name, , , field]] of MISTAKES.entries()) {
  test(`the first error for ${name} names ${field}`, () => {
    const { message = '(no error)' } = errors.find(({ file }) => file === `${index}.ts`) ?? {}

    assert.ok(message.slice(0, SHOWN_LENGTH).includes(field), message)
  })
}
