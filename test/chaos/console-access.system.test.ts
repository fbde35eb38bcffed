/**
 * Tries every route of the console with every kind of user. The requests are generated from the route table: each
 * route gets those fields of each sample that it accepts.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { type ConsoleUser, createConsole } from 'holdfast/console'
import type { AnyHandler } from '../../src/console/route.ts'
import { ROUTES, type WorkRoutes } from '../../src/console/route-table.ts'
import { consoleRequest } from '../support/console-request.ts'
import { byLevel } from '../support/level.ts'
import { runSql } from '../support/managed-postgres.ts'
import { type PostgresServer, startPostgres } from '../support/postgres-server.ts'
import { RENEW_IDENTITY_SQL } from '../support/migrated-templates.ts'
import { plantWork, SECRET, SECRET_KINDS, SECRET_NUMBER } from './console-work.ts'

const ADDRESS = 'https://app.example/admin'
const ADMIN = { name: 'ada', canView: true, canReadPayloads: true, canChange: true }
const WITHOUT_PAYLOADS = { name: 'bob', canView: true, canChange: true }
const LEAK = new RegExp(`${SECRET}|${SECRET_NUMBER}`, 'i')
/** After the secret, these complete a value, an ordering key and a unique key. */
const SUFFIXES = ['', '-input', '-key fail', '-key-fail']
/** No page shows these, even to a user who may read payloads. */
const NEVER_SHOWN = ['chunk', 'event-key', 'schedule']
const TABLE = Object.entries<AnyHandler>(ROUTES)
const READS = TABLE.filter(([route]) => route.startsWith('GET'))
const CHANGES = TABLE.filter(([route]) => !route.startsWith('GET'))

/** Makes each statement that reads work fail with an error that quotes a payload, as a failed cast would. */
const BREAK_TABLES = ['job', 'job_schedule', 'waiting_event', 'audit']
  .map(
    (table) => `
      alter table hf.${table} rename to broken_${table};
      create view hf.${table} as select * from hf.broken_${table} where '${SECRET}'::text::int > 0;`,
  )
  .join('')

function open(DATABASE_URL: string | undefined) {
  const { fetch, close } = createConsole({
    environment: { DATABASE_URL },
    user: (request): ConsoleUser => JSON.parse(request.headers.get('x-user') ?? 'null'),
  })
  async function send(user: unknown, route: string, parameters = {}, headers = {}) {
    const response = await fetch(
      consoleRequest(ADDRESS, route, parameters, { 'x-user': JSON.stringify(user), ...headers }),
    )
    return { status: response.status, text: await response.text() }
  }
  return { send, fetch, [Symbol.asyncDispose]: close }
}

describe('before the console reads its database', () => {
  // There is no database, so a request that is admitted fails with this status.
  const ADMITTED = 502
  const { send, fetch } = open(undefined)

  for (const [route, { permission, payloadParameters = [] }] of TABLE) {
    const isChange = !route.startsWith('GET')
    const statusOf = async (user: unknown, headers = {}, parameters = {}) =>
      (await send(user, route, parameters, headers)).status

    test(`${route} needs a user with its permission`, async () => {
      assert.equal(await statusOf(null), 401)
      assert.equal(await statusOf({ ...ADMIN, name: ' ' }), 500)
      for (const canView of [true, undefined, 'false'])
        for (const canReadPayloads of [true, undefined, 'false'])
          for (const canChange of [true, undefined, 'false']) {
            const needed = [
              canView,
              isChange ? canChange : permission === 'view' || canReadPayloads,
            ]
            const user = { name: 'eve', canView, canReadPayloads, canChange }
            assert.equal(
              await statusOf(user),
              needed.every((each) => each === true) ? ADMITTED : 403,
            )
          }
      for (const name of payloadParameters)
        assert.equal(await statusOf(WITHOUT_PAYLOADS, {}, { [name]: 'a' }), 403)
      assert.equal(await statusOf(ADMIN, {}, { actor: 'someone else' }), 400)
    })

    test(`${route} accepts only its own origin, also behind a proxy`, async () => {
      const origin = 'https://other.example'
      for (const headers of [
        { origin },
        { origin: 'null' },
        { origin: 'https://app.example:8443' },
        { 'sec-fetch-site': 'same-site' },
        { origin, 'sec-fetch-site': 'cross-site', 'x-forwarded-host': 'other.example' },
      ])
        assert.equal(await statusOf(ADMIN, headers), 403)
      for (const headers of [
        { origin: 'https://app.example' },
        { origin, 'sec-fetch-site': 'same-origin' },
        { origin, 'x-forwarded-host': 'other.example, proxy' },
      ])
        assert.equal(await statusOf(ADMIN, headers), ADMITTED)
      if (isChange)
        assert.equal(await statusOf(ADMIN, { 'content-type': 'text/plain; application/json' }), 415)
    })
  }

  test('the files need a user, and a link from another site opens the page', async () => {
    const headers = { 'x-user': JSON.stringify(ADMIN), 'sec-fetch-site': 'cross-site' }
    const page = await fetch(new Request(ADDRESS, { headers }))

    assert.deepEqual([page.status, page.headers.get('x-frame-options')], [200, 'DENY'])
    assert.equal((await fetch(new Request(`${ADDRESS}?file=main.js`))).status, 401)
    assert.equal((await fetch(new Request(`${ADDRESS}?file=../files.js`, { headers }))).status, 404)
  })

  test('a console cannot be created without a function for the user', () => {
    assert.throws(() => createConsole(Object()), { code: 'HF_CONFIG_INVALID' })
  })
})

/** Sends a change with the revision of its job or its preview, and returns the text of both responses. */
async function confirm(
  { send }: ReturnType<typeof open>,
  user: object,
  route: string,
  parameters: object,
) {
  const { text } =
    route === 'POST /api/jobs/retry' && 'id' in parameters
      ? await send(
          user,
          'GET /api/job',
          JSON.parse(JSON.stringify(parameters, ['service', 'name', 'id'])),
        )
      : await send(user, route, { ...parameters, dryRun: true })
  return (
    text + (await send(user, route, { ...parameters, revision: JSON.parse(text).revision })).text
  )
}

describe('with a secret in every payload, and no worker', () => {
  let server: PostgresServer
  let samples: readonly object[]
  let databases = 0
  const urlOf = (name: string) => Object.assign(new URL(server.url), { pathname: name }).href

  async function openCopy(setup?: string) {
    const name = `copy${(databases += 1)}`
    await runSql(server.url, `create database ${name} template planted`)
    await runSql(urlOf(name), RENEW_IDENTITY_SQL)
    if (setup !== undefined) await runSql(urlOf(name), setup)
    return open(urlOf(name))
  }

  function requestsFor({ parameters }: AnyHandler): object[] {
    const texts = samples.map((sample) =>
      JSON.stringify({ service: 'worker', reason: 'A test.', requestId: 'a', ...sample }, [
        ...parameters,
      ]),
    )
    return [...new Set(texts)].map((text) => JSON.parse(text))
  }

  before(async () => {
    server = await startPostgres()
    await runSql(server.url, 'create database planted')
    const { jobs, runs, event } = await plantWork(urlOf('planted'))
    await using planted = open(urlOf('planted'))
    const pause = { service: 'worker', target: 'worker#letter', pause: true, reason: 'A test.' }
    assert.equal((await planted.send(ADMIN, 'POST /api/overrides/set', pause)).status, 200)
    const filter = { service: 'worker', name: 'letter', all: true, error: `${SECRET}-error` }
    assert.match(await confirm(planted, ADMIN, 'POST /api/jobs/retry', filter), /Retried 1 job/)
    // Version 0.3 has put that filter into the audit log.
    await runSql(
      urlOf('planted'),
      `update hf.audit set action = replace(action, '[redacted]', '${filter.error}')`,
    )
    const { groups }: WorkRoutes['GET /api/errors']['response'] = JSON.parse(
      (await planted.send(WITHOUT_PAYLOADS, 'GET /api/errors')).text,
    )
    samples = [
      ...groups.flatMap(({ name, id: group }) =>
        [true, false].map((dryRun) => ({
          name,
          group,
          hasRuns: name.startsWith('workflow:'),
          dryRun,
        })),
      ),
      pause,
      {
        name: 'order',
        id: 'succeed',
        correct: 'reserve',
        result: '1',
        repeat: 'pay',
        dryRun: true,
      },
      { name: 'order', id: 'retry', correct: 'reserve', result: '1', dryRun: true },
      ...runs.map((id) => ({ name: 'order', id, dryRun: true })),
      ...runs.map((id) => ({ name: 'order', id, q: id })),
      ...jobs.map((id) => ({ name: 'letter', id, q: id })),
      ...['letter', 'order', 'workflow:order', 'nightly'].map((name) => ({ name, all: true })),
      { name: 'letter', id: 'yearly' },
      { name: 'order', id: 'unstarted' },
      { edge: 'orders>billing', id: event },
      { edge: 'orders>mailing', id: event },
    ]
  })
  after(() => server.stop())

  test('no page reveals a payload without the permission, and the same requests do with it', async () => {
    await using copy = await openCopy()
    let revealed = ''
    for (const [route, handler] of READS) {
      const statuses = []
      for (const parameters of requestsFor(handler)) {
        const [shown, hidden] = [
          await copy.send(ADMIN, route, parameters),
          await copy.send(WITHOUT_PAYLOADS, route, parameters),
        ]
        assert.doesNotMatch(`${route} ${hidden.text}`, LEAK)
        assert.doesNotMatch(`${route} ${shown.text}`, /"unavailable":\[[^\]]*HF_/)
        assert.ok(shown.status < 500, `${route} ${shown.text}`)
        if (handler.permission === 'view') assert.equal(hidden.status, shown.status, hidden.text)
        if (!shown.text.includes('"unavailable":[{')) statuses.push(shown.status)
        revealed += shown.text
      }
      assert.ok(statuses.includes(200), `No sample is a valid request for ${route}.`)
    }
    assert.deepEqual(
      SECRET_KINDS.filter((kind) => !revealed.includes(`${SECRET}-${kind}`)),
      NEVER_SHOWN,
    )
  })

  test('no error of the database reveals a payload without the permission', async () => {
    await using copy = await openCopy(BREAK_TABLES)
    for (const [route, handler] of TABLE)
      for (const parameters of requestsFor(handler)) {
        const revision = handler.parameters.includes('revision') && { revision: '1' }
        const { text } = await copy.send(WITHOUT_PAYLOADS, route, { ...parameters, ...revision })
        assert.doesNotMatch(`${route} ${text}`, LEAK)
      }
    assert.match(
      (await copy.send(WITHOUT_PAYLOADS, 'GET /api/jobs')).text,
      /HF_DB_STATEMENT_FAILED/,
    )
  })

  test('no parameter lets a user without the permission confirm a guess', async () => {
    await using copy = await openCopy()
    const confirming = new Set<string>()
    const respond = async (user: object, route: string, parameters: object) => {
      const { status, text } = await copy.send(user, route, parameters)
      // Times advance between two requests, and a response may repeat its parameter.
      return status + text.replaceAll(/Ms":[\d.e-]+|swordfish|goldfishy/g, '')
    }
    for (const [route, handler] of READS) {
      const bases = requestsFor({
        ...handler,
        parameters: handler.parameters.filter((each) => ['service', 'name', 'edge'].includes(each)),
      })
      const guesses = [...handler.parameters, ...(handler.payloadParameters ?? [])].flatMap(
        (name) =>
          byLevel({ push: name === 'q' ? SUFFIXES : [''], full: SUFFIXES }).map((suffix) => ({
            name,
            suffix,
          })),
      )
      for (const [base, { name, suffix }] of bases.flatMap((each) =>
        guesses.map((guess) => [each, guess] as const),
      )) {
        const confirms = async (user: object) =>
          (await respond(user, route, { ...base, [name]: SECRET + suffix })) !==
          (await respond(user, route, { ...base, [name]: `goldfishy${suffix}` }))
        if (name in base) continue
        assert.ok(!(await confirms(WITHOUT_PAYLOADS)), `${route} ${name}`)
        if (['q', 'error'].includes(name) && !confirming.has(name) && (await confirms(ADMIN)))
          confirming.add(name)
      }
    }
    assert.deepEqual(confirming, new Set(['q', 'error']))
  })

  for (const [route, handler] of CHANGES)
    test(`${route} is audited under the user's name, and reveals no payload`, async () => {
      await using copy = await openCopy()
      let responses = ''
      for (const parameters of requestsFor(handler))
        responses += handler.parameters.includes('revision')
          ? await confirm(copy, WITHOUT_PAYLOADS, route, parameters)
          : (await copy.send(WITHOUT_PAYLOADS, route, parameters)).text
      const audit = await copy.send(WITHOUT_PAYLOADS, 'GET /api/audit')

      assert.doesNotMatch(responses + audit.text, LEAK)
      // Only the declaration says what a schedule starts.
      if (route === 'POST /api/schedule/trigger')
        return assert.match(responses, /needs the application's code/)
      assert.match(
        audit.text,
        /"actor":"bob"/,
        `No sample has made an audited change: ${responses}`,
      )
    })

  test('the pages load before the tables exist, and create none', async () => {
    await using empty = open(server.url)
    for (const [route] of READS) {
      const { status, text } = await empty.send(ADMIN, route)
      assert.ok(status === 200 || /parameter '\w+' is missing/.test(text), `${route} ${text}`)
    }
    assert.deepEqual(await runSql(server.url, `select from pg_namespace where nspname = 'hf'`), [])
  })
})
