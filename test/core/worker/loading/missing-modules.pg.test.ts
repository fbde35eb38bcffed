/**
 * A process keeps working without `node_modules`, because it is bundled or a deployment is replacing the folder.
 */
import assert from 'node:assert/strict'
import { symlink } from 'node:fs/promises'
import { resolve } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { inlineSqlInEsbuild } from '../../../../tools/inline-sql.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { project } from '../../../support/sim-project.ts'

const SHOP = `
  import { command, contract, serve, service, sql, system } from 'holdfast/services'
  import { withUpload } from 'holdfast/http'
  import { httpNetwork } from '${new URL('calls/http/network.ts', import.meta.resolve('holdfast')).pathname}'
  import { z } from 'zod'
  const http = { route: 'POST /files', upload: { maxBytes: 100, contentTypes: ['text/plain'] } }
  const files = contract('files', { add: command({ input: z.object({}), output: z.int(), http }) })
  const add = withUpload(({ log }) => log.error('received'), () => 1)
  const services = [service(files, sql({}), { authorize: { add: 'anyone' }, handlers: { add } })]
  const environment = { PORT: '0', DATABASE_URL: process.argv[2] }
  const start = () => serve(system('shop', { services }), { environment })
  async function upload({ origin }) {
    const body = new FormData()
    body.set('file', new Blob(['a'], { type: 'text/plain' }))
    console.log('status', (await fetch(origin + '/files', { method: 'POST', body })).status)
  }`

test('uploads and logs work while no module can be imported, and a call is known not to be sent', async (t) => {
  const files = await project(t, {
    'main.js': `${SHOP}
      import { registerHooks } from 'node:module'
      const running = await start()
      registerHooks({
        resolve(specifier, context, next) {
          if (specifier.startsWith('node:')) return next(specifier, context)
          throw new Error('missing')
        },
      })
      await upload(running)
      await upload(running)
      await httpNetwork().send('http://127.0.0.1:1', {}).catch((error) => console.log(error.code))
      await running.drain()`,
  })
  await symlink(resolve('node_modules'), files.url('node_modules'))

  const { output } = await files.node('main.js', await freshPostgresUrl())

  assert.equal(output.match(/^status 200$/gm)?.length, 2, output)
  assert.equal(output.match(/^\{"level":"error",.*"msg":"received"\}$/gm)?.length, 2, output)
  assert.match(output, /^HF_CALL_NOT_SENT$/m)
})

/** Bundles as docs/services/migrations.md describes, and sends two requests after running `startup`. */
async function runBundle(t: TestContext, startup: string): Promise<string> {
  const files = await project(t, {
    'main.js': `${SHOP}
      import { trace } from '@opentelemetry/api'
      import { TracerProvider } from '@opentelemetry/sdk-trace'
      const print = { onStart() {}, onEnd: (span) => console.log('span', span.name) }
      const register = () => trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [print] }))
      ${startup}
      await upload(running)
      await upload(running)
      await running.drain()`,
  })
  await build({
    entryPoints: [fileURLToPath(files.url('main.js'))],
    outfile: fileURLToPath(files.url('out.js')),
    bundle: true,
    plugins: [inlineSqlInEsbuild],
    platform: 'node',
    format: 'esm',
    banner: {
      js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);",
    },
    conditions: ['holdfast-src'],
    nodePaths: [resolve('node_modules')],
  })
  return (await files.node('out.js', await freshPostgresUrl())).output
}

test("a bundle records its spans in the application's SDK", async (t) => {
  const output = await runBundle(t, 'register(); const running = await start()')

  assert.equal(output.match(/^span POST \//gm)?.length, 2, output)
  assert.doesNotMatch(output, /Warning/)
})

test('a bundle whose SDK is registered after startup loses no span', async (t) => {
  const output = await runBundle(t, 'const running = await start(); register()')

  assert.equal(output.match(/^span POST \//gm)?.length, 2, output)
})
