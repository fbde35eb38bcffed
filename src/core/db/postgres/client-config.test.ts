/** Holdfast's connections have the settings that `pg` would use. No connection is opened. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import pg from 'pg'
import { locateDatabase } from '../../client/application-pool.ts'
import { toClientConfig } from './client-config.ts'
import { createClient } from './driver-isolation.ts'
import { capPoolSize } from './pool-size.ts'

const SUPABASE = 'postgres.abcdefgh:p%40ss@aws-0-eu-west-1.pooler.supabase.example'
const NEON = 'neondb_owner:npg_x@ep-quiet-lake-1.eu-central-1.aws.neon.example/neondb'
const RDS = 'shop.c1.eu-west-1.rds.amazonaws.example:5432/shop'
const AZURE = 'shop.postgres.database.azure.example:5432/postgres'

/** The forms that the dashboards and guides of the providers print. Any readable file serves as a certificate. */
const PRINTED = {
  Supabase: [
    'postgresql://postgres:word@db.abcdefgh.supabase.example:5432/postgres',
    `postgresql://${SUPABASE}:5432/postgres`,
    `postgresql://${SUPABASE}:6543/postgres?pgbouncer=true&connection_limit=1`,
    `postgres://${SUPABASE}:6543/postgres?sslmode=require&supa=base-pooler.x`,
    `postgres://${SUPABASE}:6543/postgres?options=reference%3Dabcdefgh`,
    `postgres://${SUPABASE}:6543/postgres?sslmode=verify-full&sslrootcert=package.json`,
  ],
  Neon: [
    `postgresql://${NEON}?sslmode=require`,
    `postgresql://${NEON.replace('-1.', '-1-pooler.')}?sslmode=require&channel_binding=require`,
    `postgresql://${NEON}?sslmode=require&options=endpoint%3Dep-quiet-lake-1`,
    `postgresql://${NEON}?connect_timeout=15&sslmode=verify-full&sslnegotiation=direct`,
    `postgresql://${NEON.replace('npg_x', 'endpoint=ep-quiet-lake-1$npg_x')}?sslmode=require`,
  ],
  AWS: [
    `postgres://app:word@${RDS}`,
    `postgres://app:word@${RDS}?sslmode=verify-full&sslrootcert=package.json`,
    `postgres://app:word@${RDS}?sslmode=no-verify`,
    `postgres://app:${encodeURIComponent('h:5432/?Action=connect&X-Amz-Date=1')}@${RDS}?ssl=true`,
  ],
  'Google Cloud': [
    'postgresql://app:word@localhost/shop?host=/cloudsql/project:europe-west1:shop',
    'postgresql://app:word@/shop?host=/cloudsql/project:europe-west1:shop',
    'postgresql://app%40project.iam@127.0.0.1:5432/shop?sslmode=disable',
    'postgresql://app:word@[2001:db8::1]/shop?sslmode=verify-ca&sslrootcert=package.json' +
      '&sslcert=LICENSE&sslkey=README.md&uselibpqcompat=true',
  ],
  Azure: [
    `postgresql://app:word@${AZURE}?sslmode=require`,
    `postgres://app%40shop:word@${AZURE}?ssl=true`,
    `postgres://app@shop:word@${AZURE}?sslmode=require&application_name=shop`,
    `postgresql://${AZURE}?user=app@shop&password=word&sslmode=require&statement_timeout=900`,
  ],
}

/** The settings with which a client would connect. */
function settingsOf(client: pg.Client) {
  const { host, port, user, database, password, ssl } = client
  const { sslNegotiation, connectionParameters } = Object(client)
  const { ca, cert, key, rejectUnauthorized, checkServerIdentity } = Object(ssl)
  const tls = { ca, cert, key, rejectUnauthorized }
  const { options, application_name, lock_timeout } = connectionParameters
  return {
    address: [host, port, user, database, password],
    tls: [!ssl, tls, checkServerIdentity === undefined, sslNegotiation],
    startup: [options, application_name, lock_timeout || 0],
  }
}

async function ownClient(source: Parameters<typeof locateDatabase>[1]): Promise<pg.Client> {
  const { url, driver, credentials } = await locateDatabase('the test', source)
  return createClient(toClientConfig(url, driver, await credentials()))
}

const fromUrl = (DATABASE_URL: string) => ownClient({ environment: { DATABASE_URL } })

const makeToken = (settings?: pg.ClientConfig) => `${settings?.user} at ${settings?.host}`

function setVariables(t: TestContext, variables: Record<string, string>): void {
  t.mock.property(process, 'env', variables)
}

for (const [provider, urls] of Object.entries(PRINTED)) {
  test(`each URL that ${provider} prints has the meaning that it has in pg`, async (t) => {
    setVariables(t, {})
    // `pg` warns that it treats `sslmode=require` as `verify-full`.
    t.mock.method(process, 'emitWarning', () => undefined)
    for (const connectionString of urls) {
      const expected = settingsOf(new pg.Client({ connectionString }))
      const pool = new pg.Pool({ connectionString })

      assert.deepEqual(settingsOf(await fromUrl(connectionString)), expected, connectionString)
      assert.deepEqual(settingsOf(await ownClient({ pool })), expected, connectionString)
    }
  })
}

test('the options of a pool and the PG* variables have the meaning that they have in pg', async (t) => {
  setVariables(t, { PGHOST: 'db', PGUSER: 'ada', PGAPPNAME: 'shop', PGOPTIONS: '-c jit=off' })
  const ssl = { ca: 'root', key: 'secret' }
  for (const options of [
    {},
    { host: '/run/postgresql', user: 'a b@c', password: 'p/w', database: 'my shop', port: 6432 },
    { ssl, sslnegotiation: 'direct', application_name: 'web', lock_timeout: 500 },
    { connectionString: 'postgres://', ssl: true, password: 'replaced', options: '-c a.b=1' },
    { connectionString: 'postgis://db/shop?sslmode=disable&options=-ca.b%3D2', ssl, options: 'x' },
  ] as const) {
    const pool = new pg.Pool(options)

    assert.deepEqual(settingsOf(await ownClient({ pool })), settingsOf(new pg.Client(options)))
  }
})

test("a pool's password function gets the settings of the connection, and its parsers apply", async (t) => {
  setVariables(t, { PGUSER: 'ada' })
  const types = { getTypeParser: () => () => 'parsed' }

  const client = await ownClient({ pool: new pg.Pool({ host: 'db', password: makeToken, types }) })

  assert.equal(client.password, 'ada at db')
  assert.equal(client.getTypeParser(20)('1'), 'parsed')
})

test('security-parameters-are-never-ignored: those of other drivers are applied', async (t) => {
  setVariables(t, {})
  for (const [query, meaning] of [
    ['ssl=false', 'sslmode=disable'],
    ['sslmode=verify-full&sslrootcert=system', 'sslmode=verify-full'],
    ['sslrootcert=system&sslmode=no-verify', 'sslmode=verify-full'],
    ['sslaccept=strict', 'sslmode=verify-full'],
    ['sslaccept=strict&sslmode=no-verify', 'sslmode=verify-full'],
    ['sslaccept=strict&sslmode=disable', 'sslmode=disable'],
    ['channel_binding=require', 'sslmode=no-verify'],
    [
      'sslmode=verify-full&sslaccept=accept_invalid_certs&gssencmode=disable',
      'sslmode=verify-full',
    ],
  ]) {
    const expected = settingsOf(new pg.Client(`postgres://db/shop?${meaning}`))

    assert.deepEqual(settingsOf(await fromUrl(`postgres://db/shop?${query}`)), expected, query)
  }
})

test('security-parameters-are-never-ignored: any other is refused by its name', async (t) => {
  setVariables(t, {})
  for (const pair of [
    'sslMode=verify-full',
    'ssl-mode=REQUIRED',
    'slmode=require',
    'amp;sslrootcert=ca.pem',
    'ssl=require',
    'tls=true',
    'sslcrl=revoked.pem',
    'sslidentity=client.p12',
    'gssencmode=require',
    'require_auth=scram-sha-256',
    'channelBinding=require',
    'channel_binding=required',
    'ssl',
    'sslmode:require',
    'tlsInsecure=false',
  ]) {
    const message = RegExp(`\`${pair.split('=')[0]}\``)

    await assert.rejects(fromUrl(`postgres://db/shop?a=b&${pair}`), { message, fix: /sslmode/ })
  }
  for (const url of [
    'postgres://db/shop&sslmode=require',
    'postgres://db/shop?a=b?sslmode=require',
    'postgres://db/shop?a=b%26sslmode=require',
    'postgres://db/shop?a=b#1&sslmode=require',
  ])
    await assert.rejects(fromUrl(url), { code: 'HF_CONFIG_INVALID', message: /would be ignored/ })
})

test('the variables about TLS apply to the host that the variables name, and to no other', async (t) => {
  setVariables(t, { PGHOST: 'db', PGSSLMODE: 'verify-full', PGSSLROOTCERT: 'LICENSE' })

  assert.match(Object((await fromUrl('postgres://')).ssl).ca, /Apache License/)
  assert.equal((await fromUrl('postgres://other/shop')).ssl, true)
  process.env['PGREQUIREAUTH'] = 'scram-sha-256'
  await assert.rejects(fromUrl('postgres://'), { message: /`require_auth`/ })
})

test('a pool or a variable whose request for TLS pg would misread is refused', async (t) => {
  setVariables(t, { PGSSLMODE: 'Require' })
  const pool = new pg.Pool(Object({ ssl: 'require' }))

  await assert.rejects(ownClient({ pool }), { code: 'HF_CONFIG_INVALID', message: /`ssl`/ })
  await assert.rejects(fromUrl('postgres://db/shop'), { message: /PGSSLMODE/ })
})

test('a URL that was pasted with something around it is refused with the cause', async () => {
  for (const [text, message] of [
    [`psql 'postgresql://${NEON}'`, /a whole `psql` command/],
    [`"postgresql://${NEON}"`, /quotation marks/],
    ['postgresql://postgres:[YOUR-PASSWORD]@db/postgres', /placeholder/],
    [`jdbc:postgresql://${RDS}`, /JDBC/],
    ['prisma+postgres://accelerate.example/?api_key=npg_x', /Prisma's HTTP service/],
    ['https://abcdefgh.supabase.example', /an HTTP API/],
  ] as const) {
    const error = await fromUrl(text).then(() => 'accepted', String)

    assert.match(error, message)
    assert.doesNotMatch(error, /npg_x/)
  }
})

test("Prisma's connection_limit lowers the size of a pool, but not below two", () => {
  const limits = ['1', '3', '50', '0', 'many']

  const sizes = limits.map((limit) => capPoolSize(`postgres://db/?connection_limit=${limit}`, 10))

  assert.deepEqual(sizes, [2, 3, 10, 10, 10])
})
