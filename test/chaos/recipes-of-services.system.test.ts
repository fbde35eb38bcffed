/** Runs the guides' recipes for logins, uploads, certificates and Redis users with `curl` and `redis-cli`. */
import assert from 'node:assert/strict'
import { mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { requireServer } from '../../tools/test/servers.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { freePorts } from '../support/free-ports.ts'
import { recipe, runShell } from '../support/recipes.ts'
import { RedisServer } from '../support/redis-server.ts'

const LOGIN = 'services/authentication.md'

/** Inside the repository, so that the project finds the packages. */
async function createProject(files: Readonly<Record<string, string>>) {
  await mkdir('.holdfast', { recursive: true })
  const folder = await mkdtempDisposable(resolve('.holdfast/recipe-'))
  await mkdir(join(folder.path, 'migrations'))
  for (const [name, text] of Object.entries(files)) await writeFile(join(folder.path, name), text)
  return folder
}

/** Serves the export `name` of `service.ts` with development certificates, and runs the script against it. */
async function runAgainst(folder: string, name: string, script: string): Promise<string> {
  await writeFile(
    join(folder, 'system.ts'),
    `import { system } from 'holdfast/services'; import { ${name} } from './service.ts'
     export const shop = system('shop', { services: [${name}] })`,
  )
  await writeFile(
    join(folder, 'main.ts'),
    `import { serve } from 'holdfast/services'; import { shop } from './system.ts'; await serve(shop)`,
  )
  const port = await freePorts(2)
  const whole = `
    node() { "${process.execPath}" --conditions=holdfast-src "$@" >&2 & trap "kill $!" EXIT; }
    ${recipe('services/mutual-tls.md', 'node main.ts')}
    curl --fail --retry 90 --retry-delay 1 --retry-all-errors localhost:4000/readyz >&2
    ${script}`
  return runShell(
    whole.replaceAll(/:400([01])/g, (_, offset: string) => `:${port + Number(offset)}`),
    folder,
    {
      PORT: String(port),
      DATABASE_URL: await freshPostgresUrl(),
      HOLDFAST_PUBLIC_TIMEOUT_MS: '30000',
    },
  )
}

test('a user logs in with the right password, and logging out ends the session', async () => {
  await using project = await createProject({
    'passwords.ts': recipe(LOGIN, '// file: passwords.ts'),
    'service.ts': `
      import { command, contract, service, sql } from 'holdfast/services'; import { z } from 'zod'
      import { verifyPassword } from './passwords.ts'
      const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
      ${recipe(LOGIN, 'export const session =')}
      ${recipe(LOGIN, 'logIn: command').replace("logOut: 'anyone'", "logOut: 'authenticated'")}`,
  })
  const { hashPassword } = await import(pathToFileURL(join(project.path, 'passwords.ts')).href)
  await writeFile(
    join(project.path, 'migrations/0001_users.sql'),
    `${recipe(LOGIN, 'create table users')}
     insert into users values ('ada', 'ada@example.com', '${await hashPassword('right')}')`,
  )

  const statuses = await runAgainst(
    project.path,
    'accountService',
    `post() { curl -o /dev/null -w '%{http_code} ' -H 'content-type: application/json' "$@"; }
     post localhost:4000/login -d '{"email":"ada@example.com","password":"wrong"}'
     post localhost:4000/login -d '{"email":"ada@example.com","password":"right"}' -c cookies
     post localhost:4000/logout -d '{}' -b cookies
     post localhost:4000/logout -d '{}' -b cookies`,
  )

  assert.match(statuses, /^403 20\d 20\d 401 $/)
})

test('curl uploads a file in both ways, and reaches the internal port with a certificate', async () => {
  await using project = await createProject({
    'service.ts': recipe('services/files.md', '// file: service.ts'),
    'migrations/0001_scans.sql': 'create table scans (id uuid primary key, title text, size int)',
    'lease.pdf': 'lease;',
  })

  const output = await runAgainst(
    project.path,
    'scansService',
    `{ ${recipe('services/files.md', 'curl')} } | grep -Eo '[0-9a-f-]{36}' | xargs -I ID curl localhost:4000/scans/ID
     ${recipe('services/mutual-tls.md', 'curl').replace('orders', 'scans').trim()} --fail >&2`,
  )

  assert.equal(output, 'lease;lease;')
})

test('redis-cli creates and saves the Redis users', async (t) => {
  await using project = await createProject({ 'users.acl': 'user admin on >secret ~* &* +@all\n' })
  const redis = await RedisServer.start(['--aclfile', join(project.path, 'users.acl')])
  t.after(() => redis.stop())
  const program = join(dirname(requireServer('redis-server')), 'redis-cli')

  const output = await runShell(
    `redis-cli() { "${program}" -p ${new URL(redis.url).port} "$@"; }
     ${recipe('services/access-control.md', 'redis-permissions').replace('CONFIG REWRITE', 'ACL SAVE <<< secret')}
     cat "${project.path}/users.acl"`,
    'test/support/in-flight',
  )

  assert.doesNotMatch(output, /ERR|NOAUTH/)
  assert.match(output, /user default off[^]*user orders on .*\+xadd/)
})
