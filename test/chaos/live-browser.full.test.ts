/**
 * A real browser uses Conduit's generated clients behind nginx, while both of its instances are replaced.
 */
import assert from 'node:assert/strict'
import { stripTypeScriptTypes } from 'node:module'
import { test } from 'node:test'
import { Client } from 'pg'
import { conduit } from '../../examples/conduit/system.ts'
import { generateClient } from '../../packages/dev/src/codegen/index.ts'
import { generateNginxRoutes } from '../../packages/dev/src/deploy/index.ts'
import { startProcess } from '../dev/http-api/deployments.ts'
import { launchBrowser, serveFiles } from '../support/browser.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { startNginx } from '../support/nginx-server.ts'

const PAGE = `<input type="file"><script type="module">
import { usersClient } from '/users.js'
import { articlesClient } from '/articles.js'
import { feedClient } from '/feed.js'
const options = { origin: location.hash.slice(1), deadlineMs: 60000 }
const collect = async (stream, list) => {
  for await (const { kind, value } of stream) if (kind !== 'reconnecting') list.push(value?.slug ?? value?.status ?? kind)
}
Object.assign(window, { feed: [], progress: [], users: usersClient(options), articles: articlesClient(options) })
window.signUp = async () => {
  options.token = (await users.register({ user: { username: 'ada', email: 'a@example.com', password: 'analytical' } })).value.user.token
  await users.follow({ username: 'ada' })
  await feedClient(options).list({})
  collect(feedClient(options).live({}), feed)
  const { value } = await users.setAvatar({}, document.querySelector('input').files[0])
  return (await (await fetch(options.origin + value.image)).blob()).size
}
window.publish = () => articles.publish({ article: { title: 'News', description: 'd', body: 'b' } })
window.runExport = async () => {
  const { value } = await articles.startExport({})
  await collect(articles.exportProgress(value), progress)
  return (await articles.exportFile(value)).value.text()
}
</script>`

function site(port: number, ports: readonly number[]): string {
  const servers = ports.map((each) => `server 127.0.0.1:${each} max_fails=0;`).join(' ')
  const upstreams = conduit.services.map(({ name }) => `upstream conduit_${name} { ${servers} }`)
  return `${upstreams.join('\n')} server { listen 127.0.0.1:${port};\n${generateNginxRoutes(conduit)} }`
}

async function deploy(stack: AsyncDisposableStack) {
  const variables = {
    DATABASE_URL_USERS: await freshPostgresUrl(),
    DATABASE_URL_ARTICLES: await freshPostgresUrl(),
    DATABASE_URL_FEED: await freshPostgresUrl(),
    HOLDFAST_JWT_SECRET: 's'.repeat(32),
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
  }
  const instances = new Map<number, AsyncDisposableStack>()
  const restart = async (port: number): Promise<void> => {
    await instances.get(port)?.disposeAsync()
    const instance = stack.use(new AsyncDisposableStack())
    instances.set(port, instance)
    await startProcess(instance, ['examples/conduit/main.ts'], port, variables)
  }
  const first = await freePorts(8)
  const ports = [first, first + 4]
  await Promise.all(ports.map(restart))
  const db = stack.adopt(new Client(variables.DATABASE_URL_ARTICLES), (client) => client.end())
  await db.connect()
  return { db, ports, restart, origin: stack.use(await startNginx(ports, site)).origin }
}

test('a browser uploads a file, watches a job, and loses no event in a rolling restart', async () => {
  await using stack = new AsyncDisposableStack()
  const { db, ports, restart, origin } = await deploy(stack)
  const clients = conduit.services.map(({ name, contract }) => [
    `/${name}.js`,
    stripTypeScriptTypes(generateClient(contract, conduit)),
  ])
  const website = stack.use(await serveFiles({ '/': PAGE, ...Object.fromEntries(clients) }))
  const page = await stack.use(await launchBrowser()).newPage()
  const until = (condition: string) =>
    eventually(() => page.evaluate<boolean>(condition), condition)
  await page.goto(`${website.origin}/#${origin}`)
  await page.setInputFiles('input', {
    name: 'ada.png',
    mimeType: 'image/png',
    buffer: Buffer.alloc(400_000),
  })
  assert.equal(await page.evaluate('signUp()'), 400_000)
  await until('feed.length === 1')
  await page.evaluate('publish()')
  // The lock keeps the export from finishing before the restart.
  await db.query('begin; lock export_parts')
  await page.evaluate('void runExport().then((text) => (window.csv = text))')
  await until(`progress.includes('running')`)

  await page.evaluate(
    'void (window.writer = (async () => { while (!window.isDone) await Promise.all([publish(), scheduler.postTask(() => {}, { delay: 100 })]) })())',
  )
  for (const port of ports) await restart(port)
  await page.evaluate('window.isDone = true; writer')
  await db.query('commit')

  const slugs = (await db.query<{ slug: string }>('select slug from articles')).rows.map(
    ({ slug }) => slug,
  )
  await until(`feed.length > ${slugs.length} && 'csv' in window`)
  assert.ok(slugs.length > 2)
  assert.deepEqual(
    (await page.evaluate<string[]>('feed')).toSorted(),
    [...slugs, 'reload'].toSorted(),
  )
  assert.equal(await page.evaluate('progress.at(-1)'), 'completed')
  assert.equal(await page.evaluate(`csv.trim().split('\\n').length`), 1 + slugs.length)
})
