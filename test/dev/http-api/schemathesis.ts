/**
 * `npm run test:extended -- schemathesis market|conduit [OPTION...]` sends requests that Schemathesis derives from
 * an example's OpenAPI document. It fails on a 5xx, and on a response that violates the document.
 * The options go to `schemathesis run`.
 */
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { conduit } from '../../../examples/conduit/system.ts'
import { market } from '../../../examples/market/system.ts'
import { generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'
import { installTool } from '../../../tools/test/install-servers.ts'
import { staffToken } from '../../support/market-tokens.ts'
import { runTool, startConduit, startMarket } from './deployments.ts'

const CHECKS = [
  'not_a_server_error',
  'status_code_conformance',
  'content_type_conformance',
  'response_headers_conformance',
  'response_schema_conformance',
]

/** A generated deadline of a few milliseconds would rightly cause a 504. */
const DEADLINE = 'holdfast-deadline-ms: 5000'

const [name, ...options] = process.argv.slice(2)
const system = [market, conduit].find((each) => each.name === name)
if (system === undefined)
  throw new Error('Usage: npm run test:extended -- schemathesis market|conduit [OPTION...]')

const schemathesis = installTool('schemathesis')
await using stack = new AsyncDisposableStack()
const { path: directory } = stack.use(await mkdtempDisposable(join(tmpdir(), 'holdfast-fuzz-')))
const origin = await (system === market ? startMarket(stack, directory) : startConduit(stack))
const authorization = system === market ? `Bearer ${staffToken()}` : `Token ${await register()}`
await writeFile(join(directory, 'openapi.json'), JSON.stringify(generateOpenApi(system)))
await runTool(
  schemathesis,
  [
    'run',
    'openapi.json',
    `--url=${origin}${system.http.basePath}`,
    `--header=Authorization: ${authorization}`,
    `--header=${DEADLINE}`,
    `--checks=${CHECKS.join()}`,
    // Its response does not end.
    '--exclude-operation-id=feed.live',
    '--max-examples=15',
    '--suppress-health-check=too_slow',
    ...options,
  ],
  directory,
)

/** Registers a user of Conduit and returns the token. */
async function register(): Promise<string> {
  const response = await fetch(`${origin}/api/users`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({
      user: { username: 'ada', email: 'ada@example.com', password: 'analytical' },
    }),
  })
  return JSON.parse(await response.text()).user.token
}
